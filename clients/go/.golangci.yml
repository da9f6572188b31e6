version: "2"
linters:
  enable: [bodyclose, errorlint, revive]
  exclusions:
    presets: [std-error-handling]
