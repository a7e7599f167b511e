name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # a release runs the gate first

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build released commits
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - name: Install what the fault tests use
        run: sudo apt-get update && sudo apt-get install -y strace iproute2
      # As root, because the fault tests make network namespaces and mount file systems. They skip otherwise.
      - name: Run the gate
        run: |
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
          sudo --preserve-env=CI env "PATH=$PATH" .ci/run
