// Paths are relative to the root of the repository, where .ci/console runs ESLint.
import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";

const parsesMarkup = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe", "createContextualFragment", "srcdoc"];

export default defineConfig(
  js.configs.recommended,
  {
    linterOptions: { noInlineConfig: true },
    rules: { eqeqeq: ["error", "always", { null: "ignore" }], "no-var": "error", "prefer-const": "error" },
  },
  {
    files: ["internal/api/console/web/**"],
    languageOptions: { globals: globals.browser },
    rules: {
      "max-lines": ["error", 400],
      "no-eval": "error",
      "no-implied-eval": "error",
      "no-new-func": "error",
      "no-restricted-properties": ["error", ...parsesMarkup.map((property) => ({ property, message: "Put text into the DOM as text." }))],
    },
  },
  {
    // Tests pass functions to the browser, so they use its globals too.
    files: ["tests/console/**"],
    languageOptions: { globals: { ...globals.node, ...globals.browser } },
    rules: { "max-lines": ["error", 800] },
  },
);
