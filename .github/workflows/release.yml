# A tag vX.Y.Z becomes a release. A manual run builds and tries everything, and stops before the job `publish`.
# docs/dev/releasing.md has the owner's steps. `scripts/release --rehearse` runs the publishing steps of this file.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:

permissions:
  contents: read

# Two runs for one tag would upload to the same draft.
concurrency:
  group: release-${{ github.event_name }}-${{ github.ref }}

env:
  # The version of Cargo.toml. With it, the commit and the published profile give the same bytes again.
  RUSTUP_TOOLCHAIN: 1.100.1
  IMAGE: ghcr.io/${{ github.repository }}

defaults:
  run:
    shell: bash

jobs:
  tag:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      tag: ${{ steps.check.outputs.tag }}
      registries: ${{ steps.check.outputs.registries }}
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - id: check
        run: scripts/publish check

  test:
    needs: tag
    uses: ./.github/workflows/test.yml

  binary:
    needs: tag
    strategy:
      fail-fast: false
      matrix:
        target: [x86_64-unknown-linux-musl, aarch64-unknown-linux-musl, x86_64-apple-darwin, aarch64-apple-darwin]
    # A Linux binary is built twice, with a training run in between, which needs a runner of its own architecture.
    runs-on: ${{ matrix.target == 'aarch64-unknown-linux-musl' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 120
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      # The training run uses Kafka's Java clients.
      - uses: ./.github/actions/languages
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - run: scripts/release --target "$TARGET"
      # The folder has the binary, its symbols, its notices and, for Linux, ottla.profdata.
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: ${{ matrix.target }}
          path: target/dist/${{ matrix.target }}
          if-no-files-found: error

  binary-windows:
    needs: tag
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The Wine suite tests a binary from this Debian's MinGW-w64, and the notices describe that runtime.
    container: debian:12
    env:
      TARGET: x86_64-pc-windows-gnu
    steps:
      - run: >-
          apt-get -q update && apt-get -q install -y --no-install-recommends
          ca-certificates gcc-mingw-w64-x86-64-win32 git
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: ./.github/actions/debian
      - run: scripts/release --target "$TARGET"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: ${{ env.TARGET }}
          path: target/dist/${{ env.TARGET }}
          if-no-files-found: error

  gather:
    needs: [tag, binary, binary-windows]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    # The image takes its programs from the Debian that builds it.
    container: debian:12
    steps:
      - run: >-
          apt-get -q update && apt-get -q install -y --no-install-recommends
          ca-certificates default-jdk-headless git maven npm python3-venv
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      # micromamba brings helm.
      - uses: ./.github/actions/debian
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: "{x86_64,aarch64}-*"
          path: target/dist
      - run: scripts/gather-release --tag "$TAG" --image "$IMAGE"
        env:
          TAG: ${{ needs.tag.outputs.tag }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: release
          path: target/dist/release
          if-no-files-found: error

  # Most binaries are cross-compiled, so each is run on its own platform before it is published.
  try:
    needs: gather
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: ./.github/actions/languages
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: release
      - run: scripts/compat installed release

  try-windows:
    needs: gather
    strategy:
      fail-fast: false
      matrix:
        runner: [windows-2022, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: ./.github/actions/languages
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: release
      - run: python scripts/smoke-windows release
        # Most Windows users have no bash, so the test does not run inside one.
        shell: pwsh

  # This job and all later ones can be run again: scripts/publish does only what is missing.
  publish:
    needs: [test, try, try-windows]
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: release
      # GitHub's ordinary plans store attestations only for public repositories.
      - if: github.event.repository.visibility == 'public'
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: release/SHA256SUMS
      - run: scripts/publish github release
        env:
          GH_TOKEN: ${{ github.token }}
      - run: scripts/publish go
        env:
          GH_TOKEN: ${{ github.token }}

  image:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      attestations: write
      contents: read
      id-token: write
      packages: write
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      # The runner has skopeo and helm.
      - id: push
        run: scripts/publish image
        env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
      - if: github.event.repository.visibility == 'public'
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ steps.push.outputs.image }}
          subject-digest: ${{ steps.push.outputs.digest }}

  pypi:
    needs: [tag, publish]
    if: contains(needs.tag.outputs.registries, 'pypi')
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: pypi
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - run: scripts/publish pypi
        env:
          GH_TOKEN: ${{ github.token }}

  npm:
    needs: [tag, publish]
    if: contains(needs.tag.outputs.registries, 'npm')
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: npm
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
          package-manager-cache: false
      - run: scripts/publish npm
        env:
          GH_TOKEN: ${{ github.token }}

  maven:
    needs: [tag, publish]
    if: contains(needs.tag.outputs.registries, 'maven')
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    environment: maven
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      # Maven Central has no trusted publishing. `scripts/register maven` stores these secrets.
      - run: scripts/publish maven
        env:
          GH_TOKEN: ${{ github.token }}
          MAVEN_CENTRAL_TOKEN: ${{ secrets.MAVEN_CENTRAL_TOKEN }}
          MAVEN_GPG_KEY: ${{ secrets.MAVEN_GPG_KEY }}
