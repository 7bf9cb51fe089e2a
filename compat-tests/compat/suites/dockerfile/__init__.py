"""Builds src/packages/image/Dockerfile with podman. The image must match that of scripts/image, and must work.

No image is pulled. A stand-in for the Rust image is made of Debian and this machine's CA certificates. The build takes
the binary under test in place of a compiled one, unless it is `--from-source`.
"""

from argparse import ArgumentParser

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--from-source", action="store_true", help="compile in the build, instead of taking the binary under test"
    )


COMMAND = Suite("the Dockerfile under podman: its image is that of scripts/image", options=options)
