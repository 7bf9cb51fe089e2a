"""Builds the packages and the test programs for Windows."""

import functools
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from compat import cache
from tooling import maven

from . import downloads
from .stage import TARGET, WineSandbox

HOLDERS = cache.COMPAT / "packages"


def packages(stage: WineSandbox, *languages: str) -> Path:
    """Returns the folder with the packages of these languages. Each is built once per run."""
    folder = stage.wine.drive_c / "built packages"
    for language in languages:
        build_package(language, stage.built, folder)
    return folder


@functools.cache
def build_package(language: str, exe: Path, folder: Path) -> None:
    options = ["--target", TARGET, "--binary", exe, "--only", language, "--out", folder]
    cache.command([cache.ROOT / "scripts" / "packages", *options])
    if language == "java":
        recompile_jar(next(folder.glob("*.jar")))


def recompile_jar(jar: Path) -> None:
    """Replaces the classes, because the JVM in Wine is older than the one that the package requires."""
    sources = cache.ROOT / "src/packages/java"
    with tempfile.TemporaryDirectory() as classes:
        options = [f"--release={downloads.JAVA_RELEASE}", "-cp", maven.class_path(sources), "-d", classes]
        cache.command([*cache.JAVAC, *options, *sources.rglob("*.java")])
        cache.command(["jar", "--update", "--no-compress", "--file", jar, "-C", classes, "."])


def cargo(directory: Path, *words: str) -> Path:
    """Cross-compiles one program, and returns its path."""
    command = ["cargo", *words, "--quiet", "--target", TARGET, "--message-format=json-render-diagnostics"]
    variables = {"CARGO_TARGET_DIR": str(cache.directory() / "cargo-target-windows"), "CARGO_PROFILE_DEV_DEBUG": "0"}
    output = subprocess.check_output(command, cwd=directory, env=os.environ | variables, text=True)
    (program,) = (path for line in output.splitlines() if (path := json.loads(line).get("executable")))
    return Path(program)


def rust_holder(folder: Path) -> Path:
    """Builds the holder in a project of its own, because its usual project also compiles librdkafka."""
    (folder / "src").mkdir(parents=True)
    shutil.copy(HOLDERS / "rust/examples/holder.rs", folder / "src/main.rs")
    shutil.copy(cache.ROOT / "Cargo.lock", folder)
    dependency = f"ottla-test.path = '{cache.ROOT}/src/packages/rust'"
    manifest = ["[package]", "name = 'holder'", "edition = '2024'", "[dependencies]", dependency, "[workspace]"]
    (folder / "Cargo.toml").write_text("\n".join(manifest))
    return cargo(cache.ROOT, "build", f"--manifest-path={folder}/Cargo.toml")


def go_holder(folder: Path) -> Path:
    shutil.copytree(HOLDERS / "go/holder", folder)
    module = f'require ottla/ottlatest v0.0.0\nreplace ottla/ottlatest => "{cache.ROOT}/src/packages/go"\n'
    (folder / "go.mod").write_text(f"module holder\ngo 1.27\n{module}")
    variables = {"GOOS": "windows", "GOARCH": "amd64", "CGO_ENABLED": "0", "GOTOOLCHAIN": "local"}
    cache.command(["go", "build"], cwd=folder, env=os.environ | variables)
    return folder / "holder.exe"
