"""The owner's steps and the workflow's jobs, up to a release that has been published twice. All cases share it."""

import contextlib
import hashlib
import json
import shutil
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from compat import cache
from compat.runner import Case
from compat.suites.release.stage import stand_ins
from compat.support import clone, image_registry, images
from compat.support.clone import git
from tooling import dist, helm, names, publication

from . import central
from .registries import Registries
from .workflow import Workflow, shell

# The capitals and the hyphen test the names that are derived from it. The front recognizes the word "ottla".
REPOSITORY = "Ottla-Rehearsal/Broker"
PUBLISHING_JOBS = ("publish", "image", *publication.REGISTRIES)


def of(case: Case) -> Rehearsal:
    return case.run.shared(published, case.options.binaries)


@contextlib.contextmanager
def step(what: str) -> Iterator[None]:
    begin = time.monotonic()
    yield
    print(f"{time.monotonic() - begin:5.0f} s  {what}", flush=True)


@contextlib.contextmanager
def published(binaries: Path | None) -> Iterator[Rehearsal]:
    with step("in total"), contextlib.ExitStack() as stack:
        with step("start the registries"):
            registries = Registries(Path(tempfile.mkdtemp(prefix="rehearsal-")), stack)
        rehearsal = Rehearsal(registries)
        rehearsal.act_as_owner()
        rehearsal.build(binaries)
        rehearsal.publish_twice()
        with step("Go's proxy fetches the module by its tag"):
            rehearsal.fill_go_proxy()
        yield rehearsal


class Rehearsal:
    def __init__(self, registries: Registries) -> None:
        self.registries, self.home = registries, registries.home
        self.clone, self.checkout = self.home / "clone", self.home / "checkout"
        self.remote, self.github = registries.github / f"{REPOSITORY}.git", registries.github / REPOSITORY
        # A new version shows any place that keeps the old one.
        major, minor, patch = publication.numbers(publication.read().version)
        self.release = publication.Publication(f"{major}.{minor}.{patch + 1}", REPOSITORY, publication.REGISTRIES)
        self.files = self.github / "releases" / "download" / self.release.tag
        self.image_host = f"127.0.0.1:{registries.image_port}"
        self.binary = self.checkout / "target" / "dist" / dist.NATIVE / "ottla"

    def act_as_owner(self) -> None:
        with step("clone the working tree"):
            clone.with_working_tree(self.clone)
            git(self.home, "clone", "--quiet", "--bare", "--shared", "--no-tags", cache.ROOT, self.remote)
            git(self.clone, "remote", "add", "origin", self.remote)
        registries = ",".join(self.release.registries)
        for command, answers in {
            f"scripts/register npm --repository {REPOSITORY}": "",
            f"scripts/register maven --repository {REPOSITORY}": central.TOKEN.replace(":", "\n"),
            f"scripts/prepare-release {self.release.version} --repository {REPOSITORY} --registries {registries}": "",
            f"git push --atomic origin HEAD:refs/heads/rehearsal {self.release.tag}": "",
        }.items():
            with step(command):
                self.as_owner(command, answers)

    def as_owner(self, command: str, answers: str = "") -> str:
        return shell(command, self.clone, self.registries.env | {"GH_TOKEN": "the owner's login"}, answers)

    def build(self, binaries: Path | None) -> None:
        with step("check the tag out, and take the existing binaries"):
            git(self.home, "clone", "--quiet", "--shared", "--branch", self.release.tag, self.remote, self.checkout)
            # Cargo fails here if the prepared Cargo.lock is not what it would write.
            cache.command(["cargo", "update", "--workspace", "--locked"], tries=3, cwd=self.checkout)
            self.place_binaries(binaries)
        event = {"GITHUB_EVENT_NAME": "push", "GITHUB_REF_NAME": self.release.tag, "GITHUB_REPOSITORY": REPOSITORY}
        env = self.registries.env | event | {"IMAGE": f"{self.image_host}/{REPOSITORY}"}
        contexts = {"github.token": image_registry.PASSWORD, "github.actor": image_registry.USER}
        contexts |= {f"secrets.{file.name}": file.read_text() for file in self.github.glob("environments/maven/*")}
        self.workflow = Workflow(self.checkout, env, contexts)
        for job in ("tag", "gather"):
            with step(f"job {job}"):
                self.workflow.run(job)
        (self.checkout / "target" / "dist" / "release").rename(self.checkout / "release")

    def place_binaries(self, binaries: Path | None) -> None:
        folder = self.checkout / "target" / "dist"
        if not binaries:
            stand_ins(folder, self.checkout)
            return
        for target in dist.TARGETS:
            if (binaries / target).exists():
                shutil.copytree(binaries / target, folder / target)
                # scripts/gather-release looks for the release's commit in each binary.
                with (folder / target / dist.binary_name(target)).open("a") as binary:
                    binary.write(images.commit(self.checkout))

    def publish_twice(self) -> None:
        with step("job publish, with a connection that breaks during the upload"):
            with contextlib.suppress(RuntimeError):
                self.workflow.run("publish", GH_STUB_UPLOADS_MAX="3")
            assert any(self.github.glob("drafts/*/*")) and not self.files.exists(), "only a draft may exist"
        for job in PUBLISHING_JOBS:
            with step(f"job {job}"):
                self.run_job(job)
        first = self.state()
        with step("all publishing jobs again, with files that were built again"):
            for file in (self.checkout / "release").iterdir():
                file.write_text("other bytes")
            for job in PUBLISHING_JOBS:
                self.run_job(job)
        changed = sorted({name for name, _ in first.items() ^ self.state().items()})
        assert not changed, f"the second run has changed {changed}"

    def run_job(self, job: str) -> str:
        if job != "image":
            return self.workflow.run(job)
        # With the variables below, only the loopback registry is trusted, so Helm could not be fetched.
        helm.program()
        return self.workflow.run(job, **self.registries.image_trust)

    def state(self) -> dict[str, str]:
        """Returns a checksum of everything that is published."""
        patterns = ["github/*/*/releases/**/*", "github/*/*/refs/tags/**/*", "registry/**/link", "wheels/*"]
        patterns += ["verdaccio/ottla*/*.tgz", "maven/**/*"]
        files = [[file for file in self.home.glob(pattern) if file.is_file()] for pattern in patterns]
        assert all(files), f"nothing is published in {patterns[files.index([])]}"
        return {str(file): hashlib.sha256(file.read_bytes()).hexdigest() for found in files for file in found}

    def fill_go_proxy(self) -> None:
        """Like proxy.golang.org, this lets Go fetch the module from its repository, and serves Go's download cache."""
        module = names.go_module(REPOSITORY, self.release.version)
        git_settings = {"COUNT": "1", "KEY_0": f"url.{self.registries.github.as_uri()}/.insteadOf"}
        git_settings["VALUE_0"] = publication.GITHUB
        env = self.registries.env | {f"GIT_CONFIG_{name}": value for name, value in git_settings.items()}
        env |= {"GIT_ALLOW_PROTOCOL": "file", "GOPROXY": "direct", "GOSUMDB": "off", "GOFLAGS": "-modcacherw"}
        env |= {"GOMODCACHE": str(self.home / "go-cache"), "GOTOOLCHAIN": "local"}
        fetched = json.loads(shell(f"go mod download -json {module}@{self.release.tag}", self.home, env))
        assert fetched["Origin"]["Ref"] == f"refs/tags/{self.release.go_tag}", fetched
        (self.home / "go").symlink_to(self.home / "go-cache" / "cache" / "download")
