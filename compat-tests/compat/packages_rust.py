"""The part of the suite `packages` for the crate ottla-test. Its tests are in compat-tests/packages/rust."""

import fcntl
import shutil
from typing import TYPE_CHECKING

from . import cache, nodes

if TYPE_CHECKING:
    from .packages import Project


def use(project: Project) -> None:
    # librdkafka takes a minute to compile even without optimisation, so the build is kept.
    target = cache.directory() / "cargo-target-packages"
    project.env.update(CARGO_TARGET_DIR=str(target), CFLAGS="-O0", CXXFLAGS="-O0", RUST_TEST_THREADS="2")
    project.put_on_path(nodes.ottla_binary())
    (project.directory / "tests" / "checkout").mkdir()
    shutil.copy(cache.ROOT / "docs/examples/tests/checkout.rs", project.directory / "tests/checkout/mod.rs")
    project.install()
    with target.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # cargo compares modification times, and would mistake another checkout's build for a build of these sources.
        project.shell("cargo fetch && cargo clean -p orders -p ottla-test", tries=3)
        project.shell("cargo build --tests --examples", seconds=1800)
        with project.case("the page's example and the crate's tests pass"):
            project.shell(project.blocks["test"], says=r"(?s)ok\. 1 passed.*ok\. 24 passed")
        shutil.copy(target / "debug" / "examples" / "holder", project.directory / "hold")
    with project.case("rustfmt finds nothing"):
        project.shell('cargo fmt --check -- --config-path "$1"', cache.ROOT / "rustfmt.toml")
    project.keeps_promises(project.directory / "hold")
