"""Ottla's console tools as clients of the KDC and of the broker."""

from ..secured.stage import Single
from .stage import Stage
from .with_clients import logins


def run(stage: Stage, single: Single) -> None:
    logins(stage, single, stage.native)
