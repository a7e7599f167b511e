// Assertions about tables.
import assert from "node:assert/strict";
import { eventually } from "./lifecycle.js";

/** Waits until the given columns of a table, named by their headers, hold exactly these texts. */
export function expectRows(page, label, columns, expected) {
  return eventually(async () => assert.deepEqual(await readRows(page, label, columns), expected));
}

/** Returns the texts of the given columns, row by row. A table that is not there has no rows. */
export function readRows(page, label, columns) {
  return page.locator(`table[aria-label="${label}"] tbody tr`).evaluateAll(
    (rows, columns) => rows.map((row) => columns.map((column) => row.querySelector(`td[data-label="${column}"]`).innerText.replace(/\s+/g, " ").trim())),
    columns,
  );
}
