import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import checked from "./tsconfig.json" with { type: "json" };

// The same files as tsc checks, which also finds undefined names.
export default defineConfig(
    { ignores: ["pages/**/*.js", "tests/*.mjs", ...checked.files.map((file) => `!${file}`)] },
    js.configs.recommended,
    { rules: { "no-undef": "off", eqeqeq: "error", "prefer-const": "error" } },
);
