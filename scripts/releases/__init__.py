"""The parts of scripts/release-symbols and scripts/release-data."""
