name: Caches
description: >-
  Restores the compiled dependencies, and what the suites fetch into .cache. Rust must be installed before.
  A job whose files are published must not use this action, because any job on main can write to a cache.

runs:
  using: composite
  steps:
    # Only main saves: what a pull request or a tag saves serves no other ref, and counts against the same quota.
    - uses: Swatinem/rust-cache@6323deb102c322ba6fcbdcafc7e3dddab59af2b6 # v2.9.2
      with:
        shared-key: test
        cache-bin: false
        save-if: ${{ github.ref == 'refs/heads/main' }}
    # Each folder has a hash of its inputs in its name, so an input that the key misses costs only a fetch.
    - id: fetched
      shell: bash
      run: echo "key=fetched-$RUNNER_OS-$RUNNER_ARCH-$(python3 -V | tr ' ' -)-$PINS" >>"$GITHUB_OUTPUT"
      env:
        PINS: >-
          ${{ hashFiles('scripts/lint-requirements.txt', 'compat-tests/**/*requirements*.txt',
          'compat-tests/**/pom.xml', 'compat-tests/**/go.sum', 'compat-tests/**/package-lock.json') }}
    - if: github.ref == 'refs/heads/main'
      uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
      with:
        key: ${{ steps.fetched.outputs.key }}
        path: |
          .cache/*-????????????
          .cache/*.venv
    - if: github.ref != 'refs/heads/main'
      uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
      with:
        key: ${{ steps.fetched.outputs.key }}
        path: |
          .cache/*-????????????
          .cache/*.venv
