name: Advisories and long parts

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          arguments: --workspace
          command: check advisories

  groups:
    runs-on: ubuntu-24.04
    outputs:
      arguments: ${{ steps.list.outputs.arguments }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: |
          . tests/parts.sh
          echo "arguments=$(weekly_jobs | jq -Rnc '[inputs]')" >> "$GITHUB_OUTPUT"

  long:
    needs: groups
    env:
      # Kafka's system tests have too many parameter sets for one job.
      NIGHTLY: ${{ contains(matrix.arguments, 'system:') && '0' || '1' }}
      LONG_SECONDS_MAX: "5400"
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        arguments: ${{ fromJSON(needs.groups.outputs.arguments) }}
    steps:
      # The upgrade test builds the previous release from the history.
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - name: Install what only long parts need
        run: sudo apt-get update -q && sudo apt-get install -q -y gcc-aarch64-linux-gnu qemu-user musl-tools iptables libkrb5-dev
      - if: contains(matrix.arguments, 'system:')
        name: Check out Kafka's system tests
        run: |
          git clone -q --depth 1 --branch 4.4.0 https://github.com/apache/kafka "$RUNNER_TEMP/kafka"
          echo "KAFKA_CHECKOUT=$RUNNER_TEMP/kafka" >> "$GITHUB_ENV"
      - uses: ./.github/run-tests
        with:
          arguments: ${{ matrix.arguments }}
