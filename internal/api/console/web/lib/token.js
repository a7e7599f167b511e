// Holds the sign-in token, which the browser's tabs share. The password is never stored.

/** Servers behind different path prefixes of one origin have a token each. */
const KEY = `narad-token:${new URL("..", import.meta.url).pathname}`;

/** The token if the browser denies storage. It lasts until the page is reloaded. */
let unstored = "";

/** Returns the token, or "" if there is none. */
export function storedToken() {
  try {
    return localStorage.getItem(KEY) ?? unstored;
  } catch {
    return unstored;
  }
}

/** @param {string} token "" removes the token. */
export function storeToken(token) {
  unstored = "";
  try {
    if (token) localStorage.setItem(KEY, token);
    else localStorage.removeItem(KEY);
  } catch {
    unstored = token;
  }
}

/**
 * Calls listener when another tab signs in or out.
 * @param {() => void} listener
 */
export function onTokenChange(listener) {
  addEventListener("storage", (event) => {
    if (event.key === KEY || event.key === null) listener();
  });
}
