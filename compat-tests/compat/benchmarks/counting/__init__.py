"""`scripts/bench --count`: the instructions, system calls and allocations of fixed operations."""
