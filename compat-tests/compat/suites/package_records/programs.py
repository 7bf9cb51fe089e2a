"""Builds each language's tests once, and returns the commands that run them."""

import os
import shutil
import tempfile
from dataclasses import dataclass
from pathlib import Path

from compat import cache

TESTS = cache.COMPAT / "package-records"
PACKAGES = cache.ROOT / "src" / "packages"

Command = list[str | Path]


@dataclass(frozen=True)
class Program:
    checkout: Command
    calls: Command
    # A pattern in the output of a run that has passed. It has a place for the number of tests.
    passed: str
    calls_count: int


def pytest() -> Command:
    interpreter = cache.virtual_environment("pytest", cache.COMPAT / "packages" / "python" / "constraints.txt")
    plugins = ["-p", "ottla.fixtures", "-p", "no:cacheprovider"]
    return ["env", f"PYTHONPATH={PACKAGES / 'python'}", interpreter, "-B", "-m", "pytest", *plugins]


def python() -> Program:
    return Program([*pytest(), TESTS / "python" / "test_checkout.py"], [], r"= {} passed", 0)


def node() -> Program:
    run: Command = ["node", "--test-reporter=tap"]
    # One more test of the calls skips itself on purpose.
    return Program(
        [*run, TESTS / "node" / "checkout.test.js"], [*run, TESTS / "node" / "calls.test.js"], r"# pass {}\n", 16
    )


def java() -> Program:
    poms = {"junit-console": TESTS / "java" / "pom.xml", "junit": PACKAGES / "java" / "pom.xml"}
    jars = os.pathsep.join(f"{cache.maven_jars(name, pom)}/*" for name, pom in poms.items())
    sources = sources_of("java", "*.java")

    def build(folder: Path) -> None:
        cache.command([*cache.JAVAC, "-cp", jars, "-d", folder, *sources])

    classes = cache.ensure("package-records-java", [*poms.values(), *sources], build)
    jvm: Command = ["java", *cache.SHORT_LIVED_JVM, "-cp", f"{classes}{os.pathsep}{jars}"]
    run = [*jvm, "org.junit.platform.console.ConsoleLauncher", "execute", "--disable-banner", "--disable-ansi-colors"]
    calls = [*run, "-c", "CallsTest", "-c", "EmbeddedTest"]
    return Program([*run, "-c", "CheckoutTest"], calls, r" {} tests successful", 19)


def go() -> Program:
    def build(folder: Path) -> None:
        cache.command(
            ["go", "test", "-c", "-o", folder / "tests"], cwd=TESTS / "go", env=os.environ | cache.GO_VARIABLES
        )

    run: Command = [cache.ensure("package-records-go", sources_of("go", "*.go"), build) / "tests", "-test.v"]
    return Program([*run, "-test.run=Checkout"], [*run, "-test.run=Calls"], r"(?s)(\n--- PASS.*?){{{}}}", 14)


def rust() -> Program:
    def build(folder: Path) -> None:
        # Elsewhere, so that neither Ottla's settings of cargo nor its target directory count.
        with tempfile.TemporaryDirectory() as scratch:
            command = ["cargo", "test", "--no-run", "--locked", "--manifest-path", TESTS / "rust" / "Cargo.toml"]
            cache.command(command, tries=3, cwd=scratch, env=os.environ | {"CARGO_TARGET_DIR": scratch})
            (built,) = (path for path in Path(scratch).glob("debug/build/records/*/out/suite-*") if not path.suffix)
            shutil.copy(built, folder / "tests")

    sources = [*sources_of("rust", "*.rs"), *sources_of("rust", "Cargo.*")]
    run: Command = [cache.ensure("package-records-rust", sources, build) / "tests", "--nocapture"]
    return Program([*run, "checkout"], [*run, "calls::"], r"ok\. {} passed", 14)


def sources_of(language: str, pattern: str) -> list[Path]:
    return sorted(path for folder in (PACKAGES, TESTS) for path in (folder / language).rglob(pattern))


LANGUAGES = {"python": python, "node": node, "java": java, "go": go, "rust": rust}
