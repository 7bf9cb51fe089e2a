"""The measurements of scripts/bench. `flags.py` has its options, and docs/dev/benchmarks.md its method."""
