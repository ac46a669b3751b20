"""The parts of scripts/bench-s3."""
