// ESLint rules for the status page. It uses the ESLint that the TypeScript library installs.
import { createRequire } from 'node:module'

const js = createRequire(new URL('../clients/typescript/', import.meta.url))('@eslint/js')

// The type check reports undefined names, and it knows the browser's globals.
export default [js.configs.recommended, { rules: { 'no-undef': 'off' } }]
