# 'make lint' runs vet and staticcheck on everything. These linters check only new code.
# 'make lint-new' runs them again for tests, which count as new from a later commit.
version: "2"
run:
  tests: false
linters:
  default: none
  enable: [bodyclose, errcheck, errorlint, ineffassign, misspell, nilerr, unconvert]
  exclusions:
    presets: [std-error-handling]
issues:
  new-from-rev: 5f54bbb
  max-issues-per-linter: 0
  max-same-issues: 0
