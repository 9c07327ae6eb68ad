import js from "@eslint/js";
import stylistic from "@stylistic/eslint-plugin";
import globals from "globals";

export default [
  js.configs.recommended,
  {
    files: ["**/*.js"],
    languageOptions: {sourceType: "script", globals: globals.browser},
    plugins: {"@stylistic": stylistic},
    rules: {
      "@stylistic/max-len": ["error", 120],
      "@stylistic/semi": "error",
      "eqeqeq": "error",
      "no-eval": "error",
      "no-restricted-properties": [
        "error",
        {property: "innerHTML"},
        {property: "outerHTML"},
        {property: "insertAdjacentHTML"},
      ],
      "prefer-const": "error",
    },
  },
];
