"""The programs of docs/examples: each is copied out of the checkout, and its README is followed as it is printed.

A README names its blocks after their language: ```sh set-up (if it has one), ```sh run and ```text output.
The programs are correct, so `ottla run` must make no diagnosis.

The JVM examples run at full size, or by name: `scripts/compat examples --only connect`.
"""

from compat.runner import Suite

COMMAND = Suite("the programs of docs/examples, run as their READMEs say ($OTTLA_TEST_SIZE=full: those with a JVM too)")
