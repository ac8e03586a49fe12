"""The parts of scripts/build."""
