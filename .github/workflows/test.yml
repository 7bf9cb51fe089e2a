# Every step here is a command that a developer can run too. docs/dev/releasing.md describes the workflows.
name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  # The version of Cargo.toml. A later clippy has warnings of its own.
  RUSTUP_TOOLCHAIN: 1.100.1

defaults:
  run:
    shell: bash

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # As root on Debian 12, scripts/test installs its own tools. The tests of clusters make namespaces and mounts.
    container:
      image: debian:12
      options: --init --privileged
    steps:
      - run: apt-get -q update && apt-get -q install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/debian
      - uses: ./.github/actions/caches
      - run: scripts/test
      - if: failure()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: logs-linux
          path: .cache/logs
          include-hidden-files: true

  affected:
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: debian:12
      # Podman and Kubernetes make control groups, which they cannot do below a container's own.
      options: --init --privileged --cgroupns=host
      volumes: ["/usr/local/lib/android:/unused/android", "/usr/share/dotnet:/unused/dotnet"]
    steps:
      # GitHub promises only 14 GB of free disk, so the SDKs that the runner comes with make room.
      - run: rm -rf /unused/*/* && df -h .
      - run: apt-get -q update && apt-get -q install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/debian
      - uses: ./.github/actions/caches
      # The checkout is the pull request's merge commit, whose first parent is the base.
      - run: scripts/test --affected HEAD^1
        # The step ends before the job does, so that the logs are kept.
        timeout-minutes: 335
      - if: failure()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: logs-affected
          path: .cache/logs
          include-hidden-files: true

  # This job stands apart from the gate, because a new advisory fails it without any change here.
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
          generate-run-shell: false
      - run: scripts/lint advisories

  macos:
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: ./.github/actions/languages
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - uses: ./.github/actions/caches
      - run: cargo build --locked --release
      # A Mac allows 256 open files at first, and the tests run many nodes in one process.
      - run: ulimit -n 10240 && cargo test --locked --workspace --no-fail-fast
      - run: scripts/packages --binary target/*-apple-darwin/release/ottla --out target/packages
      - run: scripts/compat installed target/packages

  # The release is cross-compiled with MinGW-w64, but `cargo install` on Windows uses MSVC.
  windows:
    runs-on: windows-2025
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: ./.github/actions/languages
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - run: cargo test --locked -p ottla-os --features=tokio
      - run: cargo install --locked --path src/cli --root target/installed
      - run: python scripts/smoke-windows target/installed/bin/ottla.exe

  action:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      # A variable for the job's application, which would stop a broker that saw it.
      KAFKA_COMPRESSION_TYPE: none
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: ./.github/actions/ottla
        with:
          start: true
          nodes: 3
      - run: ottla kafka-topics --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --create --topic t --replication-factor 3
