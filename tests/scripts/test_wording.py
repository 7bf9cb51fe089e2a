"""Tests that the product's messages avoid some phrases that are not ordinary technical English."""

import re
import subprocess
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Each pattern has the wording to use instead.
PHRASES = {
    r"(?<!here )\bis no (?!longer\b|more\b)": "is not a",
    r"\ballowed (is|are)\b": "must be",
    r"\blacks\b": "is missing",
    r"\bgo(es)? on\b": "continue",
    r"\banew\b": "again",
    r"\bis foreign\b": "is not allowed",
    r"\bthe page\b(?! cache)": "the web UI",
}
# Released programs match these texts, so they cannot change.
RELEASED = (
    "ottla-made-anew",  # the name of a stored file
)
# Comments and character literals are matched only so that a quote in them does not start a string.
# Each alternative begins with a plain character, which makes the search several times faster.
TOKEN = re.compile(
    r"""//[^\n]*|'\\?.'|r(?:(?<=\br)|(?<=\bbr))(#*)"(?P<raw>.*?)"\1|"(?P<text>(?:[^"\\]++|\\.)*)[\"]""", re.DOTALL
)
ANY_PHRASE = re.compile("|".join(PHRASES), re.IGNORECASE)
TEST_MODULE = re.compile(r"^#\[cfg\((?:all\()?test\b[^\n]*\n[^\n]*mod \w+ \{$.*?^\}", re.DOTALL | re.MULTILINE)
NOT_PRODUCT = re.compile(r"[/_](tests|generated)\b")


def problems(source: str) -> list[str]:
    """Returns advice for each discouraged phrase in the string literals of a Rust file, outside its tests."""
    found = []
    for token in TOKEN.finditer(TEST_MODULE.sub("", source)):
        if not (text := token["raw"] or token["text"]):
            continue
        text = re.sub(r"\\\n\s*", "", text)
        if not ANY_PHRASE.search(text) or any(released in text for released in RELEASED):
            continue
        for pattern, better in PHRASES.items():
            if phrase := re.search(pattern, text, re.IGNORECASE):
                found.append(f"write {better!r} instead of {phrase[0].strip()!r} in {text!r}")
    return found


class Wording(unittest.TestCase):
    def test_a_phrase_is_found_in_each_kind_of_string(self) -> None:
        for source in ('"it is no URL"', '"allowed \\\n    are 0 and 1"', 'r#""a" lacks b"#', '(\'"\', "Go on")'):
            self.assertEqual(len(problems(source)), 1, source)

    def test_comments_tests_and_ordinary_english_are_accepted(self) -> None:
        for source in ('// "lacks"', '#[cfg(test)]\nmod tests {\n    "lacks"\n}', '"There is no topic"'):
            self.assertEqual(problems(source), [], source)

    def test_no_message_has_a_discouraged_phrase(self) -> None:
        command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "src/*.rs"]
        listed = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
        files = [file for file in listed if not NOT_PRODUCT.search(file) and (ROOT / file).exists()]
        self.assertGreater(len(files), 100)
        found = [f"{file}: {problem}" for file in files for problem in problems((ROOT / file).read_text("utf-8"))]
        if found:
            self.fail("\n".join(found))
