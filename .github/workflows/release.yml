# A tag vX.Y.Z becomes a release. docs/dev/releasing.md has the steps before it, and the settings of the repository.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

env:
  # The version of Cargo.toml: the same commit and the same Rust give the same bytes.
  RUSTUP_TOOLCHAIN: 1.95.0
  IMAGE: ghcr.io/${{ github.repository }}

defaults:
  run:
    shell: bash

jobs:
  tag:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - run: scripts/gather-release --tag "$GITHUB_REF_NAME" --image "$IMAGE" --check

  test:
    needs: tag
    uses: ./.github/workflows/test.yml

  binary:
    needs: tag
    strategy:
      matrix:
        target: [x86_64-unknown-linux-musl, aarch64-unknown-linux-musl, x86_64-apple-darwin, aarch64-apple-darwin]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - run: scripts/release --target "$TARGET"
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
    needs: [binary, binary-windows]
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
      - run: scripts/gather-release --tag "$GITHUB_REF_NAME" --image "$IMAGE"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: release
          path: target/dist/release
          if-no-files-found: error

  # The binaries are cross-compiled, so each is run on its own platform before it is published.
  try:
    needs: gather
    strategy:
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

  publish:
    needs: [test, try, try-windows]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: release
      # A second run would replace the release's image and chart in the registry, with other bytes.
      - run: |
          if gh release view "$GITHUB_REF_NAME" >/dev/null; then
            echo "::error::There is a release $GITHUB_REF_NAME already. Delete it if it is a draft, or tag a new version."
            exit 1
          fi
        env:
          GH_TOKEN: ${{ github.token }}
      # The runner has skopeo and helm. A push can be repeated, so it comes before the release, which cannot.
      - run: scripts/push-release release --image "$IMAGE"
        env:
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes release/*
        env:
          GH_TOKEN: ${{ github.token }}

  pypi:
    needs: publish
    if: vars.PUBLISH_TO_PYPI == 'true'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: pypi
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: release
      - run: mkdir dist && mv release/*.whl dist
      - uses: pypa/gh-action-pypi-publish@dc37677b2e1c63e2034f94d8a5b11f265b73ba33 # v1.14.2

  npm:
    needs: publish
    if: vars.PUBLISH_TO_NPM == 'true'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: npm
    permissions:
      id-token: write
    steps:
      # Trusted publishing needs npm 11.5.1, which the first releases of Node.js 24 lack.
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 24
          check-latest: true
          package-manager-cache: false
          registry-url: https://registry.npmjs.org
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: release
      # The binaries come first, because the last package depends on them.
      - run: for file in ./release/ottla-{linux,darwin,win32}-*.tgz ./release/ottla-*-registry.tgz; do npm publish "$file"; done
        env:
          # npm tries trusted publishing first, and then this token, which the first publication of a name needs.
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
