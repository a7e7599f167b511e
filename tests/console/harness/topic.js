// Locators and steps on the page of one topic.
import assert from "node:assert/strict";
import { eventually } from "./lifecycle.js";

export const button = (scope, name) => scope.getByRole("button", { name, exact: true });
export const dialog = (page) => page.getByRole("dialog");
export const rows = (page) => page.locator("details.message");
export const figure = (page, label) => page.locator(".stat", { has: page.getByText(label, { exact: true }) }).locator(".stat-value");
export const showState = (page, label) => page.getByRole("group", { name: "State of the messages" }).getByRole("button", { name: label }).click();
export const showTab = (page, name) => page.getByRole("navigation", { name: "Sections of the topic" }).getByRole("link", { name }).click();
export const hasText = (locator, text) => eventually(async () => assert.equal(await locator.textContent(), text));
export const matches = (locator, pattern) => eventually(async () => assert.match(await locator.textContent(), pattern));
export const hasCount = (locator, count) => eventually(async () => assert.equal(await locator.count(), count));
export const numbered = (count) => Array.from({ length: count }, (_, n) => ({ payload: { n }, partition: 0 }));

export async function submit(page, label) {
  await button(dialog(page), label).click();
  await dialog(page).waitFor({ state: "detached" });
}

export async function rejected(page, label, pattern) {
  await button(dialog(page), label).click();
  await matches(dialog(page).getByRole("alert"), pattern);
}

export async function open(row) {
  await row.locator("summary").click();
  await row.locator("pre").waitFor();
  return row;
}
