"""Finds the modules that a build has left stale.

SwiftPM compiles a module again only if the interface of a direct dependency has changed. But code
also depends on the layout of types that come through that dependency from further down.
"""

import json
from functools import cache
from pathlib import Path


def direct_imports(manifest: Path) -> dict[Path, list[Path]]:
    """The module files that each module file is built from."""
    imports: dict[Path, list[Path]] = {}
    inputs: list[Path] = []
    for line in manifest.read_text().splitlines():
        key, _, value = line.strip().partition(": ")
        if key in ("inputs", "outputs"):
            modules = [Path(name) for name in json.loads(value) if name.endswith(".swiftmodule")]
            if key == "inputs":
                inputs = modules
            else:
                imports.update(dict.fromkeys(modules, inputs))
    return imports


def drop_stale(scratch: Path) -> bool:
    """Deletes the objects of stale modules, and returns whether there were any."""
    manifest = scratch / "release.yaml"
    imports = direct_imports(manifest) if manifest.exists() else {}

    @cache
    def last_change_below(module: Path) -> float:
        built = [other for other in imports.get(module, []) if other.exists()]
        times = [max(other.stat().st_mtime, last_change_below(other)) for other in built]
        return max(times, default=0)

    has_dropped = False
    for module in imports:
        folder = module.parent.parent / f"{module.stem}.build"
        # The compiler writes these each time, but keeps objects that haven't changed.
        stamps = [stamp.stat().st_mtime for stamp in folder.glob("*.d")]
        if stamps and max(stamps) < last_change_below(module):
            for path in [*folder.glob("*.o"), *folder.glob("*.d")]:
                path.unlink()
            print(f"build: {module.stem} was stale", flush=True)
            has_dropped = True
    return has_dropped
