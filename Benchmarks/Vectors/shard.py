"""Drives `kraft-bench vectors`: one shard on one thread."""

import json
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

EXACT, USUAL = 0, -1
# Takes an effort and a number of queries.
Ask = Callable[[int, int], Any]


@contextmanager
def shard(bench: str, files: list[Path], size: int, distance: str, *flags: str
          ) -> Iterator[tuple[Any, Ask]]:
    """Yields the seconds and bytes of building it, and a way to search it."""
    command = [bench, "vectors", *map(str, files), "--size", str(size), "--distance", distance]
    with subprocess.Popen(
            [*command, *flags], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as ours:
        assert ours.stdin and ours.stdout
        orders, answers = ours.stdin, ours.stdout

        def ask(effort: int, count: int) -> Any:
            print(effort, count, file=orders, flush=True)
            return json.loads(answers.readline())

        yield json.loads(answers.readline()), ask


def recall(answer: Any, exact: Any) -> float:
    """A point as near as the last of the exact answer counts."""
    pairs = list(zip(answer["distances"], exact["distances"]))
    found = sum(each <= right[-1] for ours, right in pairs for each in ours)
    return float(found / sum(len(right) for _, right in pairs))


def write(folder: Path, points: Any, queries: Any) -> list[Path]:
    files = [folder / "scratch-points.f32", folder / "scratch-queries.f32"]
    for file, vectors in zip(files, (points, queries)):
        vectors.astype("<f4", copy=False).tofile(file)
    return files
