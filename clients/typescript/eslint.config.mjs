import tseslint from 'typescript-eslint'

export default [
  ...tseslint.configs.recommendedTypeChecked,
  ...tseslint.configs.stylistic,
  { languageOptions: { parserOptions: { projectService: true } } },
]
