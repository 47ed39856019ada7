import js from "@eslint/js";
import html from "eslint-plugin-html";
import globals from "globals";

const pages = ["agent/src/admin/console/**/*.js", "packaging/site/theme/*.js", "**/*.html"];

export default [
  js.configs.recommended,
  { files: pages, plugins: { html }, languageOptions: { globals: globals.browser } },
  { ignores: pages, languageOptions: { globals: globals.node } },
];
