name: Run the tests
description: Installs the toolchains and calls .ci/run.

inputs:
  arguments:
    description: Arguments of tests/run.
    default: ""

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v7
      with:
        go-version-file: tests/compat/peer/smoke/franz/go.mod
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: actions/setup-python@v7
      with:
        python-version-file: .python-version
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - uses: mamba-org/setup-micromamba@v3
    - shell: bash
      run: rustup toolchain install 1.100.1 --profile minimal --component clippy,rustfmt && rustup default 1.100.1
    - uses: Swatinem/rust-cache@v2
      with:
        cache-directories: ~/.cache/corelog-peer
        cache-on-failure: true
        # The long parts would evict the cache of CI.
        save-if: ${{ inputs.arguments == '' }}
    # In a user namespace, root cannot enter another user's home of mode 0750.
    - shell: bash
      run: chmod o+x "$HOME"
    # Root, for the tests that mount file systems and run containers.
    - shell: bash
      env:
        ARGUMENTS: ${{ inputs.arguments }}
      run: sudo --preserve-env env "PATH=$PATH" .ci/run $ARGUMENTS
    # The runner's user saves the cache.
    - if: always()
      shell: bash
      run: sudo chown -R "$(id -u)" target ~/.cargo ~/.cache
