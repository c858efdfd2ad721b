name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    # Without the cache, a run takes about 50 minutes.
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/run-tests

  # Emulation shows no fault of memory ordering, so the default tier also runs on real ARM cores.
  arm64:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install 1.100.1 --profile minimal --component rustfmt && rustup default 1.100.1
      - uses: Swatinem/rust-cache@v2
      - run: cargo fetch --locked
      # This tier fetches no tool, and with CI=true a test that lacks one would fail instead of being skipped.
      - run: env -u CI tests/run
