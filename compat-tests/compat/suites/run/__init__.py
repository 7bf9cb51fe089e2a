"""`ottla run`, `ottla cluster status` and `stop`, and `ottla --version`, from scripts and at a terminal.

The cases cover exit codes, variables and signals, and check that nothing is left behind.
"""

from compat.runner import Suite

COMMAND = Suite("`ottla run`, `ottla cluster status` and `stop`, `ottla --version`")
