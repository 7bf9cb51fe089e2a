"""Checks the files and anchors of relative links in README.md and docs/. Prints the user pages' word counts."""

from compat.runner import Suite

COMMAND = Suite("the links of README.md and docs/, and the words of the users' pages")
