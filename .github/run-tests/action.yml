name: Run the tests
description: Installs the toolchains and calls .ci/run.

inputs:
  arguments:
    description: Arguments of tests/run.
    default: ""

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v5
      with:
        go-version-file: tests/compat/peer/smoke/franz/go.mod
    - uses: actions/setup-node@v4
      with:
        node-version: 20
    - uses: mamba-org/setup-micromamba@v2
    - shell: bash
      run: rustup toolchain install 1.95.0 --profile minimal --component clippy,rustfmt && rustup default 1.95.0
    # Root, for the tests that mount file systems and run containers.
    - shell: bash
      env:
        ARGUMENTS: ${{ inputs.arguments }}
      run: sudo --preserve-env env "PATH=$PATH" .ci/run $ARGUMENTS
