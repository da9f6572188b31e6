import tseslint from 'typescript-eslint'

export default [
  ...tseslint.configs.recommendedTypeChecked,
  ...tseslint.configs.stylistic,
  { languageOptions: { parserOptions: { projectService: true } } },
  { ...tseslint.configs.disableTypeChecked, files: ['test/**'] },
  { files: ['test/**'], rules: { '@typescript-eslint/no-empty-function': 'off' } },
]
