"""The suites that the runner discovers: each folder is a command of scripts/compat. See `compat.runner`."""
