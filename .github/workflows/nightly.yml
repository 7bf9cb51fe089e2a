# Runs every suite at full size. It uses no cache, so it also shows that everything can still be fetched.
name: Nightly

on:
  schedule:
    # GitHub delays or drops runs at the full hour.
    - cron: "23 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: nightly-${{ github.ref }}

env:
  # The version of Cargo.toml. A later clippy has warnings of its own.
  RUSTUP_TOOLCHAIN: 1.100.1

defaults:
  run:
    shell: bash

jobs:
  full:
    strategy:
      fail-fast: false
      # GitHub ends a job after six hours. Add a number when a shard comes near that.
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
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
      - run: scripts/test --full --shard "$SHARD"
        env:
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
        # The step ends before the job does, so that the logs are kept.
        timeout-minutes: 335
      - if: failure()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: logs-${{ matrix.shard }}
          path: .cache/logs
          include-hidden-files: true
