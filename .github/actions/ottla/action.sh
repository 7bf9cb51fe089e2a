#!/usr/bin/env bash
# The steps of action.yml, which names their variables: action.sh choose|install|start.
# This script has to run on macOS too, with bash 3.2 and without GNU's tools, and in Git Bash on Windows.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
# The runner unpacks an action to _actions/OWNER/REPOSITORY/REF; one in `uses: ./…` is of the job's own repository.
# github.action_repository and github.action_ref would name the outer action, where another one uses this one.
repository=${GITHUB_REPOSITORY:-} ref=''
if [[ $root =~ /_actions/([^/]+/[^/]+)/(.+)$ ]]; then repository=${BASH_REMATCH[1]} ref=${BASH_REMATCH[2]}; fi
program=ottla
if [ "${RUNNER_OS:-}" = Windows ]; then
  program=ottla.exe
  # Both Git Bash and Windows programs understand a path such as D:/a/_temp.
  RUNNER_TEMP=$(cygpath --mixed "$RUNNER_TEMP")
fi

# Prints a path in the form that programs outside this shell expect.
native_path() {
  if [ "$RUNNER_OS" = Windows ]; then cygpath --windows "$1"; else echo "$1"; fi
}

fail() {
  echo "ottla: $1" >&2
  exit 1
}

sha256() {
  if command -v sha256sum >/dev/null; then sha256sum; else shasum -a 256; fi | cut -d ' ' -f 1
}

target() {
  case $RUNNER_OS-$RUNNER_ARCH in
    Linux-X64) echo x86_64-unknown-linux-musl ;;
    Linux-ARM64) echo aarch64-unknown-linux-musl ;;
    macOS-X64) echo x86_64-apple-darwin ;;
    macOS-ARM64) echo aarch64-apple-darwin ;;
    Windows-X64) echo x86_64-pc-windows-gnu ;;
    *) fail "the runner is $RUNNER_OS on $RUNNER_ARCH; expected Linux or macOS on X64 or ARM64, or Windows on X64" ;;
  esac
}

# GitHub hands an action over without .git, and its ref can be a branch, so only the sources tell two builds apart.
sources_digest() (
  cd "$root"
  find Cargo.toml Cargo.lock .cargo src -type f -exec cksum {} + | LC_ALL=C sort | sha256
)

choose() {
  local target release='' key wanted=$ref
  target=$(target)
  [ -z "$INPUT_VERSION" ] || wanted=v${INPUT_VERSION#v}
  if [[ $wanted =~ ^v[0-9]+\.[0-9]+\.[0-9]+$ ]]; then
    release=$wanted
  elif [ -n "$INPUT_VERSION" ]; then
    fail "version is '$INPUT_VERSION'; expected a release such as v1.2.3, or nothing"
  fi
  key=ottla-$target-${release:-$(sources_digest)}
  printf '%s\n' "release=$release" "key=$key" "folder=$RUNNER_TEMP/$key" >>"$GITHUB_OUTPUT"
}

install() {
  if [ ! -x "$FOLDER/$program" ]; then
    scratch=$(mktemp -d "$RUNNER_TEMP/ottla-install.XXXXXX")
    trap 'rm -rf "$scratch"' EXIT
    mkdir -p "$scratch/bin" "$FOLDER"
    if [ -n "$RELEASE" ]; then download; else build; fi
    mv "$scratch/bin/$program" "$FOLDER"
  fi
  "$FOLDER/$program" --version
  native_path "$FOLDER" >>"$GITHUB_PATH"
}

download() {
  local archive file expected actual
  local address=$GITHUB_SERVER_URL/$repository/releases/download/$RELEASE
  archive=ottla-${RELEASE#v}-$(target)
  if [ "$RUNNER_OS" = Windows ]; then archive+=.zip; else archive+=.tar.gz; fi
  for file in SHA256SUMS "$archive"; do
    curl --fail --silent --show-error --location --retry 3 --output "$scratch/$file" "$address/$file" ||
      fail "cannot download $address/$file. To build from source instead, name a commit after the @ of 'uses'."
  done
  expected=$(awk -v name="$archive" '$2 == name { print $1 }' "$scratch/SHA256SUMS")
  actual=$(sha256 <"$scratch/$archive")
  [ "$actual" = "$expected" ] || fail "$archive has the SHA-256 $actual, but SHA256SUMS has ${expected:-none for it}"
  case $archive in
    *.zip) unzip -q "$scratch/$archive" "$program" -d "$scratch/bin" ;;
    *) tar -xzf "$scratch/$archive" -C "$scratch/bin" "$program" ;;
  esac
}

build() (
  # Only a cargo that runs in the checkout reads .cargo/config.toml, which selects the bundled TLS library.
  cd "$root"
  # The job's Rust version and flags are meant for its own code.
  unset RUSTFLAGS CARGO_ENCODED_RUSTFLAGS CARGO_BUILD_TARGET
  if command -v rustup >/dev/null; then
    RUSTUP_TOOLCHAIN=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
    export RUSTUP_TOOLCHAIN
    rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
  fi
  command -v cargo >/dev/null || fail "a build from source needs Rust. Install it first, or name a release as version."
  cargo install --locked --path src/cli --root "$scratch" --target-dir "$scratch/target"
)

export_strict() {
  case $INPUT_STRICT in
    '') return ;;
    true | false) ;;
    *) fail "strict is '$INPUT_STRICT'; expected true or false" ;;
  esac
  export OTTLA_STRICT=$INPUT_STRICT
  echo "OTTLA_STRICT=$OTTLA_STRICT" >>"$GITHUB_ENV"
}

start() {
  export_strict
  case $INPUT_START in
    true) ;;
    false)
      # Tests that pass without faults must not seem to have passed under chaos.
      [[ $INPUT_CHAOS == false || -z $INPUT_CHAOS$INPUT_CHAOS_ONLY ]] ||
        fail "chaos and chaos-only need 'start: true'; for brokers that later steps start, set OTTLA_CHAOS instead"
      return
      ;;
    *) fail "start is '$INPUT_START'; expected true or false" ;;
  esac
  local state setting topic options holder
  state=$(mktemp -d "$RUNNER_TEMP/ottla.XXXXXX")
  options=("--nodes=$INPUT_NODES" "--log=$state/log")
  [ -z "$INPUT_PORT" ] || options+=("--port=$INPUT_PORT")
  [ -z "$INPUT_SCHEMA_REGISTRY" ] || options+=("--schema-registry=$INPUT_SCHEMA_REGISTRY")
  [ -z "$INPUT_SEED" ] || options+=("--seed=$INPUT_SEED")
  case $INPUT_CHAOS in
    '') ;;
    true) options+=(--chaos) ;;
    false) unset OTTLA_CHAOS OTTLA_CHAOS_ONLY INPUT_CHAOS_ONLY ;;
    0* | *[!0-9]*) fail "chaos is '$INPUT_CHAOS'; expected true, false, or a seed from 1 to 4294967295" ;;
    *) options+=("--chaos=$INPUT_CHAOS") ;;
  esac
  [ -z "${INPUT_CHAOS_ONLY:-}" ] || options+=("--chaos-only=$INPUT_CHAOS_ONLY")
  while read -r topic; do
    [ -z "$topic" ] || options+=("--topic=$topic")
  done <<<"$INPUT_TOPICS"
  while read -r setting; do
    [ -z "$setting" ] || options+=("--override=$setting")
  done <<<"$INPUT_OVERRIDES"

  # Windows cannot run a script directly, and a plain `bash` may be that of WSL.
  holder=("$(native_path "$BASH")" "$root/.github/actions/ottla/action.sh" hold "$state/variables" "$state/errors")
  # Git Bash would otherwise rewrite settings that look like Unix paths.
  export MSYS2_ARG_CONV_EXCL='*'

  # `ottla run` hides the job's KAFKA_* variables from the broker, and keeps the broker for as long as `hold` lasts.
  # At the job's end the runner ends both, and empties RUNNER_TEMP. A step does not end while its pipes are open.
  OTTLA_CLUSTER_DIR='' TMPDIR=$RUNNER_TEMP TMP=$RUNNER_TEMP \
    "$FOLDER/$program" run "${options[@]}" -- "${holder[@]}" </dev/null >"$state/errors" 2>&1 &
  until [ -e "$state/variables" ]; do
    kill -0 $! 2>/dev/null || fail "the broker did not start: $(cat "$state/errors")"
    sleep 0.02
  done
  tee -a "$GITHUB_ENV" <"$state/variables"
  # These are not printed, because JVM options may contain passwords.
  cat "$state/variables.changed" >>"$GITHUB_ENV"
  sed -n 's/^KAFKA_BOOTSTRAP_SERVERS=/bootstrap-servers=/p' "$state/variables" >>"$GITHUB_OUTPUT"
  echo "log=$state/log" >>"$GITHUB_OUTPUT"
}

# The command of `ottla run`: writes the variables for later steps to the file $1, and stays. In the file $2,
# `ottla run` has named the job's variables that pointed to another broker or registry. A job cannot unset a variable,
# so a removed one becomes empty.
hold() {
  local name
  sed -n -E 's/^ottla: ([^ ]+) is (changed|removed).*/\1/p' "$2" | while read -r name; do
    echo "$name=$(printenv "$name" | tr '\r\n' '  ' | sed 's/ *$//')"
  done >"$1.changed"
  {
    echo "KAFKA_BOOTSTRAP_SERVERS=$KAFKA_BOOTSTRAP_SERVERS"
    [ -z "${OTTLA_CLUSTER_DIR:-}" ] || echo "OTTLA_CLUSTER_DIR=$OTTLA_CLUSTER_DIR"
    [ -z "${SCHEMA_REGISTRY_URL:-}" ] || echo "SCHEMA_REGISTRY_URL=$SCHEMA_REGISTRY_URL"
    if [[ ${OTTLA_CHAOS:-} == [1-9]* ]]; then
      echo "OTTLA_CHAOS=$OTTLA_CHAOS"
      [ -z "${OTTLA_CHAOS_ONLY:-}" ] || echo "OTTLA_CHAOS_ONLY=$OTTLA_CHAOS_ONLY"
      [ -z "${OTTLA_ADMIN_URL:-}" ] || echo "OTTLA_ADMIN_URL=$OTTLA_ADMIN_URL"
    fi
  } >"$1.partial"
  mv "$1.partial" "$1"
  exec sleep $((30 * 24 * 3600))
}

case ${1:-} in
  choose | install | start | hold) "$@" ;;
  *) fail "usage: action.sh choose|install|start" ;;
esac
