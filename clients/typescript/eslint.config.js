import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import ts from "typescript-eslint";

// scripts/clients.sh copies examples/node and clients/frameworks/node here.
const examples = [
  { files: ["node/*.{js,mjs}"], languageOptions: { globals: { console: "readonly", Headers: "readonly", Request: "readonly", Response: "readonly" } } },
  {
    files: ["node/*.test.js"],
    languageOptions: { sourceType: "commonjs", globals: { test: "readonly", expect: "readonly" } },
  },
  {
    files: ["frameworks/*.mjs"],
    languageOptions: { globals: { fetch: "readonly", process: "readonly", ReadableStream: "readonly", Response: "readonly" } },
  },
];

export default defineConfig({ ignores: ["dist", "build"] }, js.configs.recommended, examples, {
  files: ["**/*.ts"],
  extends: [ts.configs.strictTypeChecked],
  languageOptions: { parserOptions: { projectService: true } },
  rules: {
    "@typescript-eslint/restrict-template-expressions": ["error", { allowNumber: true }],
    "@typescript-eslint/no-confusing-void-expression": ["error", { ignoreArrowShorthand: true }],
    "@typescript-eslint/no-floating-promises": [
      "error",
      { allowForKnownSafeCalls: [{ from: "package", package: "node:test", name: "test" }] },
    ],
  },
});
