# Runs docs/dev/acceptance.md on official Talos images in QEMU. A runner fits three machines.
# No job has the step cluster-shutdown, which asks a person to power the machines on.
name: talos
on:
  schedule:
  - cron: "41 3 * * 1"
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  acceptance:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
        - name: three control planes
          talos: v1.15
          control-planes: 3
          workers: 0
          nodes: 10.5.0.2 10.5.0.3 10.5.0.4
          steps: >-
            good-change bad-change-and-revert reboot apply observe talos-upgrade kubernetes-upgrade
            talos-ca-rotation kubernetes-ca-rotation live-restore total-loss
        - name: minor upgrade with a worker
          talos: v1.14
          control-planes: 1
          workers: 1
          nodes: 10.5.0.2 10.5.0.3
          steps: >-
            isolating-route firewall reboot talos-upgrade kubernetes-upgrade live-restore removal
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    env:
      START: ${{ matrix.talos }}
      NEWEST: v1.15
      CONTROL_PLANES: ${{ matrix.control-planes }}
      WORKERS: ${{ matrix.workers }}
      NODES: ${{ matrix.nodes }}
      STEPS: ${{ matrix.steps }}
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
      with:
        go-version-file: go.mod
        check-latest: true
        cache: false
    - name: Build before the machines take the memory
      run: |
        make build
        CGO_ENABLED=0 go test -c -ldflags=-w -o bin/acceptance.test ./test/acceptance
    - name: Find the newest patch releases
      # Each cluster upgrades to the newest patch release, and starts at the newest other one of its minor version.
      # If there is none, it starts at the release before the upgrade.
      env:
        GH_TOKEN: ${{ github.token }}
      run: |
        releases=$(gh release list --repo siderolabs/talos --exclude-drafts --exclude-pre-releases --limit 200 \
          --json tagName --jq '.[].tagName' | sort --version-sort)
        upgrade=$(grep -x "$NEWEST\.[0-9]*" <<< "$releases" | tail -n 1)
        start=$(grep -x "$START\.[0-9]*" <<< "$releases" | grep -vxF "$upgrade" | tail -n 1) ||
          start=$(grep -xF -B1 "$upgrade" <<< "$releases" | head -n 1)
        printf 'TALOS=%s\nTALOS_UPGRADE=%s\n' "$start" "$upgrade" | tee -a "$GITHUB_ENV"
    - name: Install QEMU and talosctl
      working-directory: ${{ runner.temp }}
      run: |
        sudo apt-get update -qq
        sudo apt-get install -y -qq --no-install-recommends qemu-system-x86 qemu-utils ovmf
        for file in talosctl-linux-amd64 sha256sum.txt; do
          curl --fail --silent --show-error --location --retry 3 --remote-name \
            "https://github.com/siderolabs/talos/releases/download/$TALOS/$file"
        done
        grep ' talosctl-linux-amd64$' sha256sum.txt | sha256sum --check
        sudo install talosctl-linux-amd64 /usr/local/bin/talosctl
    - name: Start the machines in maintenance mode
      timeout-minutes: 20
      run: |
        ichor=$PWD/bin/ichor
        cd "$RUNNER_TEMP"
        sudo -E talosctl cluster create qemu --presets iso,maintenance --state "$RUNNER_TEMP/machines" \
          --talos-version "$TALOS" --controlplanes "$CONTROL_PLANES" --workers "$WORKERS"
        # talosctl returns before the machines listen.
        for node in $NODES; do
          until "$ichor" discover "$node"; do sleep 5; done
        done
    - name: Run the steps
      # A step's timeout, unlike the job's, counts as a failure and keeps the logs.
      timeout-minutes: 190
      run: |
        echo "wipe $((CONTROL_PLANES + WORKERS)) machines" |
          TMPDIR=$RUNNER_TEMP make test-talos INSTALL_DISK=/dev/vda INIT_FLAGS="--talos-version $TALOS"
    - name: Collect the logs, without the keys beside them
      if: failure()
      run: |
        mkdir logs
        sudo find "$RUNNER_TEMP" -maxdepth 3 \( -path '*/ichor-acceptance-*/agent.log' -o -path '*/machines/*.log' \) \
          -exec install -m 644 -t logs {} +
    - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
      if: failure()
      with:
        name: logs-${{ matrix.talos }}
        path: logs
