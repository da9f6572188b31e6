// ESLint rules for the JavaScript in this directory. It uses the ESLint that the TypeScript library installs.
import { createRequire } from 'node:module'

const js = createRequire(new URL('../../clients/typescript/', import.meta.url))('@eslint/js')

// This file runs in Node.js too, so its own globals are those of the files that it checks.
const globals = Object.fromEntries(Object.getOwnPropertyNames(globalThis).map((name) => [name, 'readonly']))

export default [js.configs.recommended, { languageOptions: { globals } }]
