"""Runs a command with TMPDIR on a file system that ignores case, as that of macOS does. It needs root and FUSE."""

from argparse import ArgumentParser, Namespace

from compat.runner import Tool


def options(parser: ArgumentParser) -> None:
    parser.add_argument("command", nargs="+", metavar="-- COMMAND")


def main(arguments: Namespace) -> int:
    from compat.support import caseless

    return caseless.run(arguments.command)


COMMAND = Tool("runs a command with TMPDIR on a file system that ignores case (needs root)", main, options=options)
