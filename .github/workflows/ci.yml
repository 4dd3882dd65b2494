# Runs the gate for each change. Each week, and for a tag such as v1.2.3, it runs the release tier too, and
# keeps the release files as an artifact of the run. It publishes nothing.
name: ci

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # The tests with real peers need Debian's packages, namespaces and loop devices.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: |
          git config --global --add safe.directory "$PWD"
          rustup component add clippy rustfmt
          .ci/run
      - name: Compare the tag with the version
        if: github.ref_type == 'tag'
        run: test "$GITHUB_REF_NAME" = "v$(cargo pkgid -p quorate | sed 's/.*[#@]//')"

  release:
    if: github.ref_type == 'tag' || github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    needs: gate
    runs-on: ubuntu-latest
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        # The whole tier would exceed the time of one job. tests/manual/left_out.rs checks that no topic is missing.
        topics:
          - bootstrap client discovery manual membership operations releases security v2 v3
          - failover migration network storage undo
          - soak
          - planted simulation
          - embedding journeys systemd upgrade
          - packages
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build the last release.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - env:
          TOPICS: ${{ matrix.topics }}
        run: |
          git config --global --add safe.directory "$PWD"
          rustup component add clippy
          rustup target add aarch64-unknown-linux-gnu
          read -ra topics <<<"$TOPICS"
          .ci/release "${topics[@]}"
      - uses: actions/upload-artifact@v4
        if: matrix.topics == 'packages'
        with:
          name: release-files
          path: target/release-files/
          if-no-files-found: error
