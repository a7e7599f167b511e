import assert from "node:assert/strict";
import { test } from "node:test";
import { openPage, screenshots, startNode, waitForPage } from "./harness/index.js";

test("a chart has round axes, leaves gaps open, and is read by keyboard", async (t) => {
  const page = await openPage(t, await startNode(t), "#/topics");
  await waitForPage(page);
  const chart = await page.evaluateHandle(async () => {
    const { timeChart } = await import(new URL("lib/chart.js", location.href).href);
    const chart = timeChart({ title: "Rates", unit: "/s", series: [{ label: "In", tone: "blue" }, { label: "Out", tone: "green" }] });
    document.querySelector("main").append(chart.el);
    return chart;
  });
  const update = (minutes, values) => chart.evaluate((chart, args) => chart.update(...args), [minutes.map((m) => m * 60_000), values]);
  await update([], [[], []]);
  await page.getByText("Collecting samples").waitFor();

  await update([0, 1, 2, 3, 4], [[0, 1234, null, 20, 30], [1, 2, 3, 4, 5]]);
  assert.deepEqual(await page.locator(".chart text").allTextContents(), ["0", "500", "1K", "1.5K", "00:00", "00:01", "00:02", "00:03"]);
  assert.deepEqual(await page.locator(".chart li").allInnerTexts(), ["In 30/s", "Out 5/s"]);
  assert.equal((await page.locator(".tone-blue .chart-line").getAttribute("d")).match(/M/g).length, 2);

  const plot = page.getByRole("slider", { name: "Rates over time" });
  await plot.press("ArrowLeft");
  await plot.press("ArrowLeft");
  assert.equal(await plot.getAttribute("aria-valuetext"), "00:02:00: In unknown, Out 3/s");
  await update([1, 2, 3, 4, 5], [[1234, null, 20, 30, 40], [2, 3, 4, 5, 6]]);
  assert.equal(await plot.getAttribute("aria-valuetext"), "00:02:00: In unknown, Out 3/s");
  await plot.press("Home");
  await plot.press("ArrowLeft");
  assert.equal(await plot.getAttribute("aria-valuetext"), "00:01:00: In 1,234/s, Out 2/s");
  await screenshots(page, "chart");
});
