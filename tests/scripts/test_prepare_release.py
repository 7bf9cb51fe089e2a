"""Tests scripts/prepare-release on a clone of the working tree, and the manual that it leaves there."""

import datetime
import os
import re
import subprocess
import sys
import tempfile
import tomllib
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "compat-tests"), str(ROOT / "scripts")]
from compat.suites.manual.links import broken_links  # noqa: E402
from compat.support import clone  # noqa: E402
from compat.support.clone import git  # noqa: E402
from tooling import passages, publication  # noqa: E402

REPOSITORY = "Some-Owner/Broker"
FIRST, SECOND = "900.0.0", "900.1.0"
NOT_PUBLISHED = re.compile(
    r"unpublished|nothing (is|has been) published|(is|are) not (yet )?published( yet| in a registry|\.)"
    r"|no (downloads|tags|releases?) yet|has a tag yet|(?-i:\bOWNER\b)",
    re.IGNORECASE,
)
# These install Ottla by its name from an optional registry.
BY_NAME = {
    "pypi": r"(?m)pip install (?!.*--no-index)(.* )?ottla(==\S+)?( |$)",
    "npm": r"(?m)npm install (.* )?ottla(@\S+)?( |$)",
    "maven": r"io\.github\.some-owner",
}
# This page explains the markers and the registries.
ABOUT_RELEASING = "docs/dev/releasing.md"


class Prepared(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.clone = clone.with_working_tree(Path(cls.enterClassContext(tempfile.TemporaryDirectory())) / "clone")
        cls.base = git(cls.clone, "rev-parse", "HEAD")

    def tearDown(self):
        git(self.clone, "reset", "--quiet", "--hard", self.base)
        git(self.clone, "clean", "--quiet", "--force")
        git(self.clone, "tag", "--delete", *git(self.clone, "tag").split())

    def script(self, name, *arguments, **variables):
        command = [self.clone / "scripts" / name, *arguments]
        env = os.environ | {"GITHUB_OUTPUT": ""} | variables
        return subprocess.run(command, env=env, capture_output=True, text=True)

    def prepare(self, version, *options):
        done = self.script("prepare-release", version, *options)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(git(self.clone, "status", "--porcelain"), "")
        self.assertEqual(git(self.clone, "describe", "--exact-match"), f"v{version}")

    def assert_rejected(self, reason, *arguments, **variables):
        before = git(self.clone, "status", "--porcelain", "--branch"), git(self.clone, "rev-parse", "HEAD")
        done = self.script("prepare-release", *arguments, **variables)
        self.assertTrue(done.returncode and reason in done.stderr and "Traceback" not in done.stderr, done.stderr)
        after = git(self.clone, "status", "--porcelain", "--branch"), git(self.clone, "rev-parse", "HEAD")
        self.assertEqual(before, after)

    def check_manual(self, registries):
        pages = git(self.clone, "ls-files", "README.md", ".github/*.md", "docs/*.md", "src/packages/*.md").split()
        broken = {name: links for name in pages if (links := broken_links(self.clone / name))}
        self.assertEqual(broken, {})
        texts = {name: (self.clone / name).read_text() for name in pages if name != ABOUT_RELEASING}
        said = {name: found[0] for name, text in texts.items() if (found := NOT_PUBLISHED.search(unwrapped(text)))}
        self.assertEqual(said, {}, "put these passages between markers; see scripts/tooling/passages.py")
        claimed = [name for name, pattern in BY_NAME.items() if re.search(pattern, "\n".join(texts.values()))]
        self.assertEqual(claimed, registries)

    def test_the_first_and_a_later_release(self):
        old = publication.read()
        self.prepare(FIRST, "--repository", REPOSITORY, "--registries", "none")
        self.check_manual([])
        # An example, such as v1.2.3, may happen to have the version of a real release, and must not fail its tests.
        if not old.repository:
            self.assertEqual(self.mentions(old.version), [])
        self.assert_rejected("already exists", FIRST)
        self.assert_rejected("later than that of the last release", "899.0.0")
        self.assert_rejected("nothing under `## Unreleased`", SECOND)

        clone.describe_a_change(self.clone)
        self.prepare(SECOND, "--registries", "maven,npm,pypi")
        self.check_manual(["pypi", "npm", "maven"])
        self.assertEqual(self.mentions(FIRST), [])
        self.assertEqual(publication.read(self.clone), publication.Publication(SECOND, REPOSITORY, tuple(BY_NAME)))
        headings = re.findall("(?m)^## (.*)", (self.clone / "docs/reference/changelog.md").read_text())
        dated = [f"Release {version} ({datetime.date.today()})" for version in (SECOND, FIRST)]
        self.assertEqual(headings[:3], ["Unreleased", *dated])
        locked = tomllib.loads((self.clone / "Cargo.lock").read_text())["package"]
        self.assertEqual([crate["version"] for crate in locked if crate["name"] == "ottla"], [SECOND])

        clone.describe_a_change(self.clone)
        self.prepare("901.0.0", "--repository", "new/home")
        self.assertEqual(publication.read(self.clone).registries, tuple(BY_NAME))
        self.assertEqual(self.mentions("Some-Owner"), [])

    def mentions(self, text):
        """Returns the lines of the manual and the manifests that still have this version or owner."""
        paths = ["README.md", ".github", "docs", "Cargo.toml", "src/packages", ":!docs/reference/changelog.md"]
        command = ["git", "grep", "--ignore-case", "--fixed-strings", text, "--", *paths]
        lines = subprocess.run(command, cwd=self.clone, capture_output=True, text=True).stdout.splitlines()
        # Other projects may have the same version.
        own = r"ottla|some-owner|src/packages/go|^[^:]*(Chart\.yaml:|Cargo\.toml:version)"
        return [line for line in lines if re.search(own, line, re.IGNORECASE)]

    def test_bad_input_changes_nothing(self):
        usual = ["--repository", REPOSITORY]
        for version in ("v1.2.3", "1.2", "1.02.3", "1.2.3-rc1", "1.2.3\n"):
            self.assert_rejected("three numbers", version, *usual)
        for repository in ("owner", "https://github.com/a/b", "a/b.git", "a b/c", "a/b/c", "a/.b"):
            self.assert_rejected("is not the OWNER/NAME", FIRST, "--repository", repository)
        self.assert_rejected("'crates' is not a registry", FIRST, *usual, "--registries", "npm,crates")
        self.assert_rejected("the version must", "0.0.1", *usual)
        page = self.clone / "docs" / "new.md"
        page.write_text("<!-- unpublished new -->\nNot yet.\n<!-- /unpublished -->\n")
        self.assert_rejected("uncommitted changes", FIRST, *usual)
        clone.describe_a_change(self.clone)
        self.assert_rejected("docs/new.md: the passage `new` has no replacement", FIRST, *usual)

    def test_a_failed_signature_changes_nothing(self):
        for what in ("commit", "tag"):
            settings = {"COUNT": "2", "KEY_0": f"{what}.gpgSign", "VALUE_0": "true"}
            settings |= {"KEY_1": "gpg.program", "VALUE_1": "false"}
            variables = {f"GIT_CONFIG_{name}": value for name, value in settings.items()}
            self.assert_rejected("non-zero exit status", FIRST, "--repository", REPOSITORY, **variables)

    def test_the_workflow_accepts_only_the_prepared_tag_and_repository(self):
        self.prepare(FIRST, "--repository", REPOSITORY, "--registries", "npm")
        event = {"GITHUB_EVENT_NAME": "push", "GITHUB_REF_NAME": f"v{FIRST}", "GITHUB_REPOSITORY": REPOSITORY}
        for change, expected in [
            ({}, f"tag=v{FIRST}\nregistries=npm\n"),
            ({"GITHUB_EVENT_NAME": "workflow_dispatch", "GITHUB_REF_NAME": "main"}, f"tag=v{FIRST}\nregistries=npm\n"),
            ({"GITHUB_REF_NAME": "v1.0.0"}, ""),
            ({"GITHUB_REPOSITORY": "a/fork"}, ""),
        ]:
            done = self.script("publish", "check", **event | change)
            self.assertEqual((done.stdout, bool(done.returncode)), (expected, not expected), done.stderr)


class Passages(unittest.TestCase):
    release = publication.Publication("1.2.3", REPOSITORY, ())

    def test_a_marker_without_its_partner_is_rejected(self):
        opening, closing = "<!-- unpublished readme -->\n", "<!-- /unpublished -->\n"
        for page in (opening, closing, f"text {opening}{closing}", opening + opening + closing):
            with self.assertRaises(passages.InvalidPassage, msg=page):
                passages.replace(page, self.release)

    def test_every_replacement_has_a_marker(self):
        used = git(ROOT, "grep", "-hoP", "(?<=published )[a-z0-9-]+(?= -->)", "--", "*.md").split()
        self.assertEqual({file.stem for file in passages.FOLDER.iterdir()} - set(used), set())


def unwrapped(text):
    return " ".join(text.split())
