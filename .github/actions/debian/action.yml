name: Debian
description: Prepares a Debian container for the project's scripts, with Rust and micromamba. It uses no cache.

runs:
  using: composite
  steps:
    - shell: bash
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
    # Without zstd, GitHub's cache falls back to the slower gzip.
    - shell: bash
      run: apt-get -q install -y --no-install-recommends curl gcc libc6-dev python3 zstd
    # rustup has to be on the PATH too, because scripts/release adds its target with it.
    - shell: bash
      run: scripts/toolchain rust && echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        init-shell: none
        generate-run-shell: false
