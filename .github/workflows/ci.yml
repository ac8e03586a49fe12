name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: swift:6.3-bookworm
      # Some tests make namespaces and mount small file systems.
      options: --privileged
    steps:
      - name: Install make
        run: apt-get update && apt-get install --yes --no-install-recommends make
      - uses: actions/checkout@v4
      - name: Run both tiers of tests
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          .ci/run
