// For tests/lint.sh. Paths are relative to the top of the tree.
import js from "@eslint/js";
import globals from "globals";

export default [
	js.configs.recommended,
	{ rules: { eqeqeq: "error", "no-shadow": "error", "no-var": "error", "prefer-const": "error" } },
	{ files: ["**/*.js"], languageOptions: { globals: globals.browser } },
	{ files: ["tests/**/*.js", "**/*.mjs"], languageOptions: { globals: globals.nodeBuiltin } },
	{ files: ["**/*.cjs"], languageOptions: { globals: globals.node } },
];
