"""Fault tests with real processes: see docs/fault-testing.md."""
