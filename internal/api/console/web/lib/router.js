// Routes are in the URL's fragment, so the server needs to know none of them.

/**
 * What a page's mount function receives.
 * @typedef {object} Page
 * @property {HTMLElement} root The element to fill.
 * @property {{name: string, tab: string}} params The second and third path segments, or "".
 * @property {URLSearchParams} query
 * @property {(values: Query) => void} setQuery Changes the URL without mounting the page again.
 * @property {AbortSignal} signal Aborted when the page is left.
 */
/** @typedef {Record<string, string | number | bigint | null | undefined>} Query An empty value is left out. */

/**
 * @param {URLSearchParams} params
 * @param {Query} values
 */
function merge(params, values) {
  for (const [name, value] of Object.entries(values)) {
    if (value === "" || value === null || value === undefined) params.delete(name);
    else params.set(name, String(value));
  }
  const text = params.toString();
  return text && `?${text}`;
}

/**
 * @param {string} path Such as "/topics", already encoded.
 * @param {Query} [query]
 */
export function href(path, query = {}) {
  return `#${path}${merge(new URLSearchParams(), query)}`;
}

/**
 * @param {string} name
 * @param {string} [tab]
 * @param {Query} [query]
 */
export function topicHref(name, tab, query) {
  return href(`/topics/${encodeURIComponent(name)}${tab ? `/${tab}` : ""}`, query);
}

/** @param {string} target A result of href or topicHref. */
export function navigate(target) {
  location.hash = target;
}

/** Returns the route in the URL. section is "" for the overview, and null if the URL is malformed. */
export function currentRoute() {
  const [, path = "", search = ""] = /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  const query = new URLSearchParams(search);
  /** @param {Query} values */
  const setQuery = (values) => history.replaceState(null, "", `#/${path}${merge(query, values)}`);
  try {
    const [section = "", name = "", tab = ""] = path.split("/").map(decodeURIComponent);
    return { section, params: { name, tab }, query, setQuery };
  } catch {
    return { section: null, params: { name: "", tab: "" }, query, setQuery };
  }
}
