"""Fixtures and helpers that several suites share. Nothing here imports a suite."""
