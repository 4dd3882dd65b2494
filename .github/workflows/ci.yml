# Runs the gate for each change. For a tag such as v1.2.3, it then builds the release files, and keeps
# them as an artifact of the run. It publishes nothing.
name: ci

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]

permissions:
  contents: read

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # The tests with real peers need Debian's packages, namespaces and loop devices.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    defaults:
      run:
        shell: bash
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
      - name: Build the release files
        if: github.ref_type == 'tag'
        run: |
          test "$GITHUB_REF_NAME" = "v$(cargo pkgid -p quorate | sed 's/.*[#@]//')"
          rustup target add aarch64-unknown-linux-gnu
          cargo clean --profile dev && cargo clean --profile gate
          .ci/release packages
      - uses: actions/upload-artifact@v4
        if: github.ref_type == 'tag'
        with:
          name: release-files
          path: target/release-files/
          if-no-files-found: error
