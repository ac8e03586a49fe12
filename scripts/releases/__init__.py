"""The parts of scripts/release-data."""
