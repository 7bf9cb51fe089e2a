"""compat-tests/differential/README.md: which runs differ from Kafka's and why, which scripts are not run. Written from the data, and checked."""

from . import cache, runs, tools

PAGE = cache.ROOT / "compat-tests" / "differential" / "README.md"


def text() -> str:
    files, differences, excluded = runs.files_for("ottla"), runs.differences(), runs.excluded()
    steps = [step for name in files for step in files[name]]
    compared = [step for step in steps if step.compared()]
    by_name = {name: [step for step in steps if step.difference == name] for name in differences}
    unknown = {step.difference for step in steps if step.difference} - set(differences)
    if unknown:
        raise SystemExit(f"no reason in differences.toml: {', '.join(sorted(unknown))}")
    unused = [name for name, found in by_name.items() if not found]
    if unused:
        raise SystemExit(f"differences.toml: no run differs for {', '.join(unused)}: remove it")

    lines = ["# Console tools: what differs", "",
             "Written by `scripts/compat differential --document` from `compat-tests/differential`; the suite `differential` keeps it so.", "",
             (f"{len(compared)} runs of Kafka's scripts are compared with the answers of Apache Kafka 4.4.0: exit code, output and error "
              f"output. {sum(not step.difference for step in compared)} are equal after the replacements of "
              "`compat-tests/differential/normalisers.toml`."), ""]
    for title, pending, empty in (("Differences that stay", False, "None."), ("Not yet equal", True, "None.")):
        lines += [f"## {title}", ""]
        chosen = [difference for difference in differences.values() if difference.pending == pending]
        for difference in chosen:
            lines += [f"**{difference.name}**: {difference.reason}", "", "```"]
            lines += [step.line for step in by_name[difference.name]]
            lines += ["```", ""]
        if not chosen:
            lines += [empty, ""]
    lines += ["## Runs per script", "", "| script | runs |", "|---|---|"]
    for tool in sorted(tools.CLASSES):
        count = sum(step.words[0] == tool for step in compared)
        if not count and tool not in excluded:
            raise SystemExit(f"{tool} is neither run nor excluded in differences.toml")
        if count:
            lines.append(f"| {tool} | {count} |")
    lines += ["", "## Scripts that are not run", "", "| script | why |", "|---|---|"]
    lines += [f"| {script} | {reason} |" for script, reason in excluded.items()]
    return "\n".join(lines) + "\n"


def write_document():
    PAGE.write_text(text())
    return 0


def check_document(report):
    report.check("compat-tests/differential/README.md is what the data says", PAGE.exists() and PAGE.read_text() == text(),
                 "`scripts/compat differential --document` writes it")
