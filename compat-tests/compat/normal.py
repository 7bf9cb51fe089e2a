"""What is left of a tool's outcome when everything is replaced that may differ, and the tests that nothing else is."""

import re
import tomllib
from dataclasses import dataclass

from . import runs


class Normalisers:
    """A list of (pattern, replacement, reason), applied in one pass from left to right."""

    def __init__(self, entries):
        self.entries = entries
        self.used = {entry["name"]: 0 for entry in entries}
        self.patterns = [re.compile(entry["pattern"], re.MULTILINE) for entry in entries]

    @classmethod
    def load(cls):
        return cls(tomllib.loads((runs.DATA / "normalisers.toml").read_text())["normaliser"])

    def spans(self, text, tool):
        """[(begin, end, replacement, name)] without overlaps, leftmost first, ties to the earlier entry."""
        found = []
        for entry, pattern in zip(self.entries, self.patterns):
            if tool and entry.get("tools") and tool not in entry["tools"]:
                continue
            for match in pattern.finditer(text):
                # Only the group named `x` is replaced, if the pattern has one: the rest is context.
                group = "x" if "x" in pattern.groupindex else 0
                if match.start(group) != match.end(group):
                    found.append((match.start(group), match.end(group), entry["with"], entry["name"]))
        found.sort(key=lambda span: (span[0], -span[1]))
        kept, end = [], 0
        for span in found:
            if span[0] >= end:
                kept.append(span)
                end = span[1]
        return kept

    def apply(self, text, tool):
        parts, end = [], 0
        for begin, stop, replacement, name in self.spans(text, tool):
            parts += [text[end:begin], replacement]
            self.used[name] += 1
            end = stop
        return "".join(parts) + text[end:]


@dataclass
class Answer:
    """What is compared: exit code, output and error output, normalised."""

    exit: object
    out: str
    err: str

    def texts(self):
        return self.out, self.err


def normal_form(step, outcome, normalisers) -> Answer:
    """The outcome's texts have the lane's own address and directories replaced already."""
    texts = []
    for stream in (outcome.out, outcome.err):
        text = normalisers.apply(stream, step.words[0])
        if "unordered" in step.modifiers:
            text = text.replace("}{", "}\n{")  # formatters of stored records put no line end between them
            ended = text.endswith("\n")
            text = "\n".join(sorted(text[:-1].split("\n") if ended else text.split("\n"))) + "\n" * ended
        texts.append(text)
    return Answer(outcome.exit, *texts)


def only_rows(answer, keys) -> Answer:
    """Without the rows of other APIs than these; the last row of a list has no comma, whichever it is."""
    def of(text):
        lines = [line for line in text.split("\n") if row_key(line) is None or row_key(line) in keys]
        return "\n".join(line.rstrip(",") for line in lines)

    return Answer(answer.exit, of(answer.out), of(answer.err))


def row_key(line):
    """The API of a row like `Produce(0): 0 to 13 [usable: 13],`, None for other lines."""
    found = re.match(r"\t(\w+)\((\d+)\): ", line)
    return int(found[2]) if found else None


def advertised_rows(answer):
    return {row_key(line) for line in answer.out.split("\n")
            if row_key(line) is not None and "UNSUPPORTED" not in line}


def mutations(text, spans, at_most=40):
    """Copies of text with one character outside the spans changed: a digit to another, a letter to another."""
    every = len(text) // at_most + 1
    hidden = [False] * len(text)
    for begin, end, *_ in spans:
        hidden[begin:end] = [True] * (end - begin)
    for index in range(0, len(text), every):
        if hidden[index]:
            continue
        char = text[index]
        if char.isdigit():
            other = str((int(char) + 1) % 10)
        elif char.isalpha():
            other = "q" if char.lower() != "q" else "z"
        else:
            continue
        yield index, text[:index] + other + text[index + 1:]


def self_test(normalisers, outputs, report, least):
    """Shows that the normalisers hide what they name and nothing else.

    Each entry's `hides` examples become equal and its `keeps` examples stay different; and in every real output, each
    character outside what was replaced matters: changing it changes the normal form. More than `least` are changed.
    """
    for entry in normalisers.entries:
        alone = Normalisers([entry])
        tool = entry["tools"][0] if entry.get("tools") else None
        name = f"normaliser {entry['name']}"
        for a, b in entry["hides"]:
            report.check(name, alone.apply(a, tool) == alone.apply(b, tool), f"does not hide {a!r} / {b!r}")
        for a, b in entry["keeps"]:
            report.check(name, alone.apply(a, tool) != alone.apply(b, tool), f"hides {a!r} / {b!r}")
    changed = blind = 0
    example = ""
    for tool, text in dict.fromkeys(outputs):
        whole = normalisers.apply(text, tool)
        for index, mutant in mutations(text, normalisers.spans(text, tool)):
            changed += 1
            if normalisers.apply(mutant, tool) == whole:
                blind += 1
                example = example or f"{tool}: {text[max(0, index - 40):index + 40]!r} at {index}"
    report.check("every character that is not named by a normaliser counts", changed > least and blind == 0,
                 f"{blind} of {changed} mutations were not seen, e.g. {example}")
