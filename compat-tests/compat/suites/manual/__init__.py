"""Checks the files and anchors of relative links in README.md, docs/ and .github/."""

from compat.runner import Suite

COMMAND = Suite("the links of README.md, docs/ and .github/, and the words of the users' pages")
