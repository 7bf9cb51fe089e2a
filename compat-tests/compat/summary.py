"""The report of scripts/tooling, which scripts/lint prints too."""

from tooling.summary import Report as Report
