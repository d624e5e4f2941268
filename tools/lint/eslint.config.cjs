// How make lint checks JavaScript. The linters are installed in the cache, where NODE_PATH finds them.
const js = require("@eslint/js");
const globals = require("globals");

const browserFiles = ["eds/internal/api/console/**", "e2e/browser/**"];

module.exports = [
  js.configs.recommended,
  { rules: { eqeqeq: ["error", "smart"], "no-var": "error", "prefer-const": "error" } },
  { files: browserFiles.map((pattern) => `${pattern}/*.js`), languageOptions: { globals: globals.browser } },
  { ignores: browserFiles, languageOptions: { globals: globals.node } },
];
