// The shared library. What needs no DOM runs in Node.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as format from "../../internal/api/console/web/lib/format.js";
import { indentJSON, MAX_DEPTH, parseJSON, rawJSON, stringifyJSON } from "../../internal/api/console/web/lib/json.js";
import { checkAccessibility, eventually, MARKUP, openPage, startNode, waitForPage } from "./harness/index.js";

const node = await startNode(null);

/** Opens a page that does not poll, with the library's exports in window.lib. */
async function openLibrary(t, options) {
  const page = await openPage(t, node, "#/nowhere", options);
  await waitForPage(page);
  await page.evaluate(async () => {
    const modules = ["api", "dialog", "dom", "poll", "toast", "ui"].map((name) => import(`/console/lib/${name}.js`));
    window.lib = Object.assign({}, ...(await Promise.all(modules)));
  });
  return page;
}

test("JSON keeps 64-bit integers and the text of payloads", () => {
  const payload = '{ "n": 12345678901234567890.10, "payload": "\\"}\\\\" }';
  const message = parseJSON(`{"offset":9223372036854775807,"safe":9007199254740991,"payload": ${payload} ,"headers":{"payload":"x","__proto__":"y"}}`);
  assert.equal(message.offset, 9223372036854775807n);
  assert.equal(message.safe, 9007199254740991);
  assert.equal(message.payload_text, payload);
  assert.deepEqual(Object.keys(message.payload), ["n", "payload"]);
  assert.deepEqual(Object.keys(message.headers), ["payload", "__proto__"]);
  assert.equal(stringifyJSON({ a: [message.offset], b: undefined, c: rawJSON("1.10") }), '{"a":[9223372036854775807],"c":1.10}');
  assert.equal(indentJSON('{"a":[],"b":[1.10]}'), '{\n  "a": [],\n  "b": [\n    1.10\n  ]\n}');
  assert.equal(indentJSON('{"cut'), '{"cut');
  assert.throws(() => rawJSON('1,"x":2'), SyntaxError);
});

test("JSON is read up to MAX_DEPTH levels deep", () => {
  const nested = (depth) => `${"[".repeat(depth)}"payload"${"]".repeat(depth)}`;
  assert.equal(stringifyJSON(parseJSON(nested(MAX_DEPTH))), nested(MAX_DEPTH));
  assert.notEqual(indentJSON(nested(MAX_DEPTH)), nested(MAX_DEPTH));
  assert.throws(() => parseJSON(nested(MAX_DEPTH + 1)), SyntaxError);
  assert.equal(indentJSON(nested(MAX_DEPTH + 1)), nested(MAX_DEPTH + 1));
});

test("JSON agrees with the built-in functions on generated and damaged text", () => {
  let seed = 1;
  const random = (n) => (seed = (seed * 48271) % 2147483647) % n;
  const text = () => Array.from({ length: random(5) }, () => '"\\{}[]:, \n\u00a0é7'[random(13)]).join("");
  const list = (depth) => Array.from({ length: random(4) }, () => value(depth + 1));
  const makers = [text, () => null, () => true, () => random(2000) / 8 - 100, list, (depth) => Object.fromEntries(list(depth).map((v) => [text(), v]))];
  const value = (depth) => makers[random(depth > 3 ? 4 : 6)](depth);
  for (let i = 0; i < 2000; i++) {
    const payload = value(0);
    const source = JSON.stringify(payload, null, random(3));
    assert.deepEqual(parseJSON(`{"payload":${source}}`), { payload, payload_text: source });
    assert.equal(indentJSON(source), JSON.stringify(payload, null, 2));
    assert.equal(stringifyJSON(payload), JSON.stringify(payload));
    const damaged = `{"payload":${source.slice(0, random(source.length))}${text()}}`;
    let expected;
    try {
      expected = JSON.parse(damaged);
    } catch {
      assert.throws(() => parseJSON(damaged), SyntaxError);
      continue;
    }
    assert.deepEqual(parseJSON(damaged).payload, expected.payload);
  }
});

test("formats", () => {
  const cases = {
    formatCount: [[0, "0"], [null, "–"], [9223372036854775807n, "9,223,372,036,854,775,807"]],
    formatRate: [[0, "0/s"], [0.01, "<0.1/s"], [12.54, "12.5/s"], [1234.5, "1,235/s"], [250_000, "250K/s"], [undefined, "–"]],
    formatBytes: [[0, "0 B"], [1023, "1,023 B"], [1536, "1.5 KiB"], [2 ** 20 - 1, "1 MiB"], [2n ** 62n, "4 EiB"]],
    formatPercent: [[0.29, "29%"], [0.999, "99%"], [1, "100%"], [NaN, "–"]],
    formatDuration: [[-5, "0 s"], [250, "250 ms"], [1550, "1.5 s"], [59_999, "59 s"], [185_000, "3 min 5 s"], [3_605_000, "1 h"], [90_000_000, "1 d 1 h"]],
    formatTime: [[9e15, "–"], [new Date(2030, 0, 31, 14, 5, 9).getTime(), "2030-01-31 14:05:09"]],
    parseDuration: [["0", 0], ["1h30m", 5_400_000], ["1.5 s", 1500], ["3 min 5 s", 185_000], ["20ms", 20], ["", null], ["5", null], ["-1s", null], ["9999999999d", null]],
    durationInput: [[0, "0"], [90_061_001, "1d1h1m1s1ms"], [null, ""]],
  };
  for (const [name, pairs] of Object.entries(cases)) {
    for (const [input, expected] of pairs) assert.equal(format[name](input), expected, `${name}(${input})`);
  }
});

test("render keeps focus, typed text, choices, open details and kept nodes", async (t) => {
  const page = await openLibrary(t);
  await page.evaluate((markup) => {
    const { h, keep, render } = window.lib;
    const region = document.querySelector("main").appendChild(h("div"));
    const held = keep(h("input", { "aria-label": "held" }));
    window.draw = (names, version) =>
      render(
        region,
        version > 1 && h("p", { vars: { "--version": version } }, markup),
        names.map((name) => h("div", { key: name }, h("input", { "aria-label": name, value: version }))),
        h("select", { "aria-label": "choice", value: "x" }, ["x", "y"].map((option) => h("option", null, option))),
        h("details", null, h("summary", null, "more"), `version ${version}`),
        h("button", { class: "btn", onclick: () => (window.clicked = [...(window.clicked ?? []), version]) }, "act"),
        h(version > 2 ? "section" : "div", null, held),
      );
    window.draw(["a", "b"], 1);
  }, MARKUP);
  const input = (name) => page.getByLabel(name, { exact: true });
  const hasFocus = (name) => input(name).evaluate((element) => element === document.activeElement);
  await page.getByText("more").click();
  await input("choice").selectOption("y");
  await input("b").fill("typed");
  await page.evaluate(() => window.draw(["b", "a"], 2));
  assert.deepEqual([await input("a").inputValue(), await input("b").inputValue(), await input("choice").inputValue()], ["2", "typed", "y"]);
  assert.ok(await hasFocus("b"));
  assert.ok(await page.locator("details[open]", { hasText: "version 2" }).isVisible());

  await input("held").fill("mine");
  await page.evaluate(() => window.draw(["a"], 3));
  assert.deepEqual([await input("held").inputValue(), await hasFocus("held"), await input("b").count()], ["mine", true, 0]);
  assert.equal(await page.getByText(MARKUP).evaluate((p) => p.style.getPropertyValue("--version")), "3");
  await page.getByRole("button", { name: "act" }).click();
  assert.deepEqual(await page.evaluate(() => window.clicked), [3]);
});

test("requests fail with typed errors, and polling pauses in a hidden tab", async (t) => {
  const page = await openLibrary(t, { expectFailures: [/404/, /502/] });
  await page.route("**/v1/topics/slow", () => {});
  await page.route("**/v1/topics/proxied", (route) => route.fulfill({ status: 502, body: "<h1>Bad Gateway</h1>" }));
  const failure = (name, timeoutMs = 60_000) =>
    page.evaluate(([name, timeoutMs]) => window.lib.get(window.lib.url`/v1/topics/${name}`, { timeoutMs }).catch((e) => [e.kind, e.status, e.code]), [name, timeoutMs]);
  assert.deepEqual(await failure("missing"), ["http", 404, "topic_not_found"]);
  assert.deepEqual(await failure("slow", 20), ["timeout", 0, ""]);
  assert.deepEqual(await failure("proxied"), ["network", 502, ""]);

  const runs = await page.evaluate(async () => {
    const ticks = async () => {
      for (let i = 0; i < 10; i++) await new Promise((resolve) => setTimeout(resolve, 2));
    };
    const setHidden = (value) => {
      Object.defineProperty(document, "hidden", { value, configurable: true });
      document.dispatchEvent(new Event("visibilitychange"));
    };
    const controller = new AbortController();
    let count = 0;
    setHidden(true);
    window.lib.poll(controller.signal, () => count++, { intervalMs: 1 });
    await ticks();
    const hidden = count;
    setHidden(false);
    for (const deadline = Date.now() + 60_000; count < 3 && Date.now() < deadline; ) await ticks();
    controller.abort();
    const visible = count;
    await ticks();
    return { hidden, resumed: visible > 2, afterAbort: count - visible };
  });
  assert.deepEqual(runs, { hidden: 1, resumed: true, afterAbort: 0 });
});

test("a confirmation waits for the name and shows a failure; toasts are bounded", async (t) => {
  const page = await openLibrary(t);
  await page.evaluate((markup) => {
    let attempts = 0;
    const action = () => {
      if (++attempts === 1) throw new Error(markup);
    };
    const options = { title: "Delete orders?", body: "This cannot be undone.", confirmLabel: "Delete", danger: true, typeToConfirm: "orders", action };
    window.lib.confirmDialog(options).then((confirmed) => (window.confirmed = confirmed));
  }, MARKUP);
  const confirm = page.getByRole("button", { name: "Delete" });
  await page.getByLabel("Type orders to confirm").fill("order");
  assert.ok(await confirm.isDisabled());
  await page.keyboard.type("s\n");
  await page.getByRole("dialog").getByRole("alert").getByText(MARKUP).waitFor();
  await checkAccessibility(page);
  await confirm.click();
  await eventually(async () => assert.equal(await page.evaluate(() => window.confirmed), true));

  const shown = await page.evaluate(() => {
    for (let i = 0; i <= window.lib.MAX_TOASTS; i++) window.lib.toast(String(i), "danger");
    return [...document.querySelectorAll(".toast")].map((toast) => toast.textContent);
  });
  assert.deepEqual(shown, ["1", "2", "3"]);
});
