"""The parts of scripts/release-symbols."""
