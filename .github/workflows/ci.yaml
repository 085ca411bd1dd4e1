name: ci
on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
defaults:
  run:
    shell: bash
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        part: [test, long, servers, e2e]
    runs-on: ubuntu-latest
    # .ci/run installs Debian 12 packages, as root.
    container: golang:1.27-bookworm
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        fetch-depth: 0
        persist-credentials: false
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        init-shell: none
    # Each commit saves its own cache, and starts from the newest one with the same modules.
    - uses: actions/cache@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
      with:
        path: |
          /go/pkg/mod
          /go/cache
        key: go-${{ matrix.part }}-${{ hashFiles('**/go.sum') }}-${{ github.sha }}
        restore-keys: go-${{ matrix.part }}-${{ hashFiles('**/go.sum') }}-
    - name: Run the tests
      env:
        GOCACHE: /go/cache/build
        STATICCHECK_CACHE: /go/cache/staticcheck
        GOLANGCI_LINT_CACHE: /go/cache/golangci-lint
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        .ci/run ${{ matrix.part }}

  smoke:
    strategy:
      fail-fast: false
      matrix:
        os: [windows-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
      with:
        go-version-file: go.mod
        check-latest: true
    # This fills the build cache, so that the build does not count against the time limit of the test.
    - run: go build ./cmd/ichor
    - run: go test ./test/smoke ./internal/file/fileurl

  race:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
      with:
        go-version-file: go.mod
        check-latest: true
    - run: make test-race
      env:
        TMPDIR: ${{ runner.temp }} # /tmp can be a small RAM disk.

  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
      with:
        go-version-file: go.mod # Releases are built with it.
        check-latest: true
        cache: false # It would take the key of the race job, which has far more to compile.
    - run: make vulncheck
      env:
        TMPDIR: ${{ runner.temp }}
