"""What scripts/notices takes from a crate, and what it does without cargo."""

import runpy
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[2] / "scripts" / "notices"
LINUX, MACOS = "x86_64-unknown-linux-musl", "aarch64-apple-darwin"


class Notices(unittest.TestCase):
    notices = runpy.run_path(str(SCRIPT))

    def folder(self, *files):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for file in files:
            (folder / file).parent.mkdir(parents=True, exist_ok=True)
            (folder / file).write_text(f"the text of {file}\n")
        return folder

    def crate(self, licence, *files, **fields):
        manifest = self.folder(*files) / "Cargo.toml"
        crate = {"name": "some", "version": "1.2.3", "license": licence, "manifest_path": manifest}
        return self.notices["crate_part"](crate | fields)

    def without_cargo(self, *arguments):
        env = {"PATH": str(self.folder())}
        return subprocess.run([sys.executable, SCRIPT, *arguments], env=env, capture_output=True, text=True)

    def test_the_texts_of_a_crate_and_of_its_bundled_code_are_taken(self):
        taken = ["COPYRIGHT", "LICENCE.md", "LICENSES/MIT.txt", "NOTICE.txt", "c/lib/LICENSE"]
        crate = self.crate("MIT", *taken, "README.md", "src/license.rs", "c/programs/COPYING")
        self.assertEqual(list(crate.texts_by_file), taken)

    def test_the_manifest_can_name_the_licence_file(self):
        self.assertEqual(list(self.crate(None, "TERMS", license_file="TERMS").texts_by_file), ["TERMS"])

    def test_a_crate_without_a_text_gets_apaches_if_it_offers_that(self):
        for licence in ("Apache-2.0", "Apache-2.0/MIT", "MIT OR Apache-2.0"):
            self.assertIn("Apache License", self.crate(licence).texts_by_file["Apache-2.0"])

    def test_any_other_crate_without_a_text_is_refused(self):
        for licence in ("MIT", "ISC AND (MIT OR Apache-2.0 OR Zlib)", None):
            with self.assertRaisesRegex(SystemExit, "the crate some 1.2.3 ships no licence text"):
                self.crate(licence, "NOTICE", "c/LICENSE")

    def test_a_crate_under_the_mpl_names_its_source(self):
        about = self.crate("MPL-2.0+", "LICENSE", repository="https://example.org/some").about
        self.assertRegex(about, r"https://example.org/some\n.*some@1.2.3")

    def test_a_shared_text_is_given_once_and_no_path_of_the_machine_appears(self):
        first, second = (self.notices["render"](LINUX, [self.crate("MIT", "LICENSE")] * 2) for _ in range(2))
        self.assertEqual(first, second)
        self.assertEqual((first.count("the text of LICENSE"), first.count("LICENSE [1]")), (1, 2))

    def test_only_linux_has_musl_and_libunwind(self):
        linux, macos = ({part.name for part in self.notices["other_parts"](target)} for target in (LINUX, MACOS))
        self.assertEqual(linux - macos, {"musl", "LLVM's libunwind and start-up files"})
        self.assertIn("Apache Kafka", macos)

    def test_only_windows_has_the_mingw_runtime(self):
        targets = "x86_64-pc-windows-gnu", MACOS
        windows, macos = ({part.name for part in self.notices["other_parts"](target)} for target in targets)
        self.assertEqual(windows - macos, {"The MinGW-w64 runtime"})

    def test_the_file_beside_a_binary_serves_its_own_target_only(self):
        binary, text = self.folder("ottla") / "ottla", self.notices["render"](LINUX, [])
        binary.with_name("THIRD-PARTY-NOTICES").write_text(text)
        done = self.without_cargo("--target", LINUX, "--binary", binary)
        self.assertEqual((done.stdout, done.stderr), (text, ""))
        self.assertEqual(self.without_cargo("--target", LINUX, "--check", binary).returncode, 0)
        self.assertEqual(self.without_cargo("--target", MACOS, "--check", binary).returncode, 1)
        binary.with_name("THIRD-PARTY-NOTICES").write_text(text[:-40])
        self.assertEqual(self.without_cargo("--target", LINUX, "--check", binary).returncode, 1)

    def test_without_cargo_a_package_gets_a_warning_and_a_release_fails(self):
        done = self.without_cargo("--target", LINUX, "--binary", self.folder("ottla") / "ottla")
        self.assertEqual((done.returncode, done.stdout), (0, self.notices["PLACEHOLDER"]))
        self.assertIn("WARNING: NO THIRD-PARTY NOTICES", done.stderr)
        done = self.without_cargo("--target", LINUX)
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("cargo cannot be run", done.stderr)
