"""Lists a case for the table of topic settings, and one for each release."""

import json
import subprocess

from compat import cache, jdk
from compat.runner import Case, Run, Test
from compat.support import older_kafka, topic_rules
from compat.support.older_kafka import FOLDER, PATCHES, RECORDED, Answer, OlderKafka, jars_of, recorded

SETTINGS_TABLE = cache.COMPAT.parent / "src/config/src/releases/generated.rs"


def tests(run: Run) -> list[Test]:
    # The first case downloads all releases. The others record into the same files.
    table = Test("settings-table", check_table, is_alone=True, deadline_seconds=3600)
    return [table, *(Test(patch, check_release, is_alone=run.options.record) for patch in PATCHES)]


def check_table(case: Case) -> None:
    table = settings_table()
    if case.options.record:
        SETTINGS_TABLE.write_text(table)
    case.check("the table of topic settings matches the jars", SETTINGS_TABLE.read_text() == table, table)


def check_release(case: Case) -> None:
    patch = case.name
    address = case.enter(OlderKafka(patch, case.directory())).bootstrap
    answer, closed = older_kafka.settled_answer(address), older_kafka.refused(address)
    case.check("it rejects what it does not list", closed == older_kafka.unlisted(answer), closed)
    if case.options.record:
        RECORDED.write_text(text_of(in_order(PATCHES, recorded() | {patch: answer})))
    case.check("it responds as recorded", answer == recorded().get(patch), answer)
    if patch in topic_rules.PATCHES:
        found = topic_rules.results_of(address)
        if case.options.record:
            topic_rules.record(in_order(topic_rules.PATCHES, topic_rules.recorded() | {patch: found}))
        differences = topic_rules.differences(found, topic_rules.recorded().get(patch, {}))
        case.check("it applies topic settings as recorded", not differences, differences)


def in_order[T](patches: list[str], recording: dict[str, T]) -> dict[str, T]:
    """Also drops the releases that are no longer listed."""
    return {patch: recording[patch] for patch in patches if patch in recording}


def settings_table() -> str:
    """Extracts the topic settings from the jars of all releases, and returns them as Rust source."""
    releases = [f"{patch.rpartition('.')[0]}={jars_of(patch)}" for patch in PATCHES]
    command = ["java", *jdk.FLAGS, str(FOLDER / "TopicSettings.java"), *releases]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def text_of(answers: dict[str, Answer]) -> str:
    """Formats JSON with one line for each part of a response."""
    blocks = []
    for patch, answer in answers.items():
        parts = ",\n".join(f'    "{name}": {json.dumps(part)}' for name, part in answer.items())
        blocks.append(f'  "{patch}": {{\n{parts}\n  }}')
    return "{\n" + ",\n".join(blocks) + "\n}\n"
