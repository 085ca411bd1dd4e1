# Runs what CI only samples or omits: random histories with new seeds, the table of ordinary days, every crash point,
# the simulated weeks and the tour.
name: nightly
on:
  schedule:
  - cron: "23 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  soak:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
      with:
        go-version-file: go.mod
        check-latest: true
        cache: false
    # Each run has its own range of seeds, which a re-run repeats. Only a serious harm, a crash or the timeout fails the
    # step; see docs/dev/reliability.md#which-failures-to-fix. It times out before the job, so that the next steps run.
    - run: make soak SERIOUS=1 LARGE=1 FULL=1 SEEDS=500 FIRST=$((10000000 + GITHUB_RUN_NUMBER * 500)) 2>&1 | tee soak.log
      timeout-minutes: 230
      env:
        TMPDIR: ${{ runner.temp }} # /tmp can be a small RAM disk.
    - name: Publish the result and the record of each failure
      if: ${{ !cancelled() }}
      run: |
        {
          sed -n '/^soak:.*quality rule/p' soak.log | cut -d ';' -f 1,2
          sed -n -e '/^# Seed .* broke the rule/,/^\.\.\.$/ { s/^# Seed/```yaml\n&/; s/^\.\.\.$/```/; p }' soak.log
        } >> "$GITHUB_STEP_SUMMARY"
    - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
      if: ${{ !cancelled() }}
      with:
        name: soak-log
        path: soak.log

  crash:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
      with:
        go-version-file: go.mod
        check-latest: true
        cache: false
    - run: make --keep-going everyday test-weeks tour crash
      env:
        TMPDIR: ${{ runner.temp }}
