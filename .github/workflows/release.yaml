name: release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]
permissions:
  contents: read
defaults:
  run:
    shell: bash
env:
  VERSION: ${{ github.ref_name }}
  RELEASE_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download
jobs:
  test:
    uses: ./.github/workflows/ci.yaml

  talos:
    uses: ./.github/workflows/talos.yaml

  build:
    needs: [test, talos]
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        fetch-depth: 0
        persist-credentials: false
    - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
      with:
        go-version-file: go.mod
        check-latest: true
        cache: false
    - name: Build and test the artifacts
      env:
        TMPDIR: ${{ runner.temp }} # /tmp can be a small RAM disk.
      run: make test-dist
    - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
      with:
        name: dist
        path: dist
        if-no-files-found: error

  # A separate job keeps write access away from the build and its tests.
  publish:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
      # These two sign and store the provenance.
      id-token: write
      attestations: write
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
      with:
        go-version-file: go.mod
        check-latest: true
        cache: false
    - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
      with:
        name: dist
        path: dist
    - name: Package the chart
      run: |
        sed -i "s|repository: \"\"|repository: ghcr.io/${GITHUB_REPOSITORY,,}|" deploy/helm/ichor/values.yaml
        helm package deploy/helm/ichor --version "${VERSION#v}" --app-version "$VERSION" --destination dist
        (cd dist && sha256sum ichor-*.tgz >> SHA256SUMS && sha256sum --check SHA256SUMS)
    - uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
      # Most of GitHub's plans store attestations only for public repositories.
      if: ${{ !github.event.repository.private }}
      with:
        subject-checksums: dist/SHA256SUMS
    - name: Publish
      env:
        GH_TOKEN: ${{ github.token }}
        TMPDIR: ${{ runner.temp }}
      run: |
        repository="ghcr.io/${GITHUB_REPOSITORY,,}"
        docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
        image=$(make --silent push IMAGE="$repository")
        helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
        helm push dist/ichor-*.tgz "oci://$repository/charts"

        prerelease=false
        if [[ $VERSION == *-* ]]; then prerelease=true; fi
        gh release create "$VERSION" dist/ichor* dist/talossim* dist/SHA256SUMS --verify-tag --prerelease="$prerelease" \
          --generate-notes --notes "Image: \`$image\`. Chart: \`oci://$repository/charts/ichor\`."
