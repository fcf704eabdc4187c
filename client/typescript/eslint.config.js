import js from '@eslint/js';
import { defineConfig } from 'eslint/config';
import typescript from 'typescript-eslint';

// Each module of src may import only the stubs and the modules before it, so imports, even of types, form no cycle.
const MODULES = `warnings json values errors credentials options known-options failure transport joining budget attempts
  stream delivery hold op reads scan sql execute insert watch writes transaction client index`.split(/\s+/);

const importsOnlyEarlierModules = MODULES.map((name, position) => {
  const regex = `^\\./(?!stubs/|(${MODULES.slice(0, position).join('|')})\\.js$)`;
  const message = `It must come before '${name}' in MODULES of eslint.config.js.`;
  return { files: [`src/${name}.ts`], rules: { 'no-restricted-imports': ['error', { patterns: [{ regex, message }] }] } };
});

export default defineConfig({ ignores: ['dist', 'src/stubs'] }, js.configs.recommended, importsOnlyEarlierModules, {
  files: ['**/*.ts'],
  extends: [typescript.configs.strictTypeChecked],
  languageOptions: { parserOptions: { projectService: true } },
  rules: { '@typescript-eslint/restrict-template-expressions': ['error', { allowNumber: true }] },
});
