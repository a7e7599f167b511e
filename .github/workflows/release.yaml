name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions:
  contents: read

jobs:
  gate:
    uses: ./.github/workflows/ci.yaml

  publish:
    needs: gate
    runs-on: ubuntu-latest
    timeout-minutes: 45
    permissions:
      contents: write # to create the release and upload its files
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # GoReleaser reads the tags
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: 1.26.x # the newest patch release; go.mod names the oldest
          check-latest: true
          cache: false
      - name: Fetch GoReleaser and check its configuration
        run: .ci/goreleaser check
      - name: Build and publish the archives, packages and checksums
        run: .ci/goreleaser release --clean
        env:
          GITHUB_TOKEN: ${{ secrets.GITHUB_TOKEN }}
