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
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          arguments: --workspace
          command: check advisories

  groups:
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
      # The appliance and the packages need a Debian host, and bench and quotas a quiet one.
      - id: list
        run: |
          names=$(tests/run --full --list | sed -n 's/:.*//p' | sort -u | grep -vxE 'appliance|packages|bench|quotas')
          echo "names=$(jq -Rnc '[inputs]' <<< "$names")" >> "$GITHUB_OUTPUT"

  long:
    needs: groups
    env:
      NIGHTLY: "1"
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        group: ${{ fromJSON(needs.groups.outputs.names) }}
    steps:
      # The upgrade test builds the previous release from the history.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/run-tests
        with:
          arguments: --full --only ${{ matrix.group }}
