"""BM25 over WordNet's definitions, beside SQLite's FTS5."""

# The packages that it uses aren't installed where types are checked, or have no annotations.
# mypy: allow-untyped-calls, disable-error-code="import-not-found"

import re
import sqlite3
from collections import Counter
from functools import partial
from pathlib import Path
from statistics import mean, median
from typing import Any

import numpy
from data import K, definitions
from library import row, timed
from shard import USUAL, shard, write

QUERIES = 100
MOST_WORDS = 128
# BM25's constants, as FTS5 has them.
K1, B = 1.2, 0.75


def measure(bench: str, folder: Path) -> list[list[str]]:
    texts = [re.findall("[a-z0-9]+", text.lower())[:MOST_WORDS] for text in definitions()]
    step = len(texts) // QUERIES
    asked = texts[::step][:QUERIES]
    texts = [text for place, text in enumerate(texts) if place % step]
    counts = Counter(word for text in texts for word in set(text))
    numbers = {word: number for number, word in enumerate(counts)}
    usual_length = mean(map(len, texts))

    def pairs(some: list[list[str]]) -> Any:
        vectors = numpy.zeros((len(some), MOST_WORDS, 2), "f4")
        for vector, text in zip(vectors, some):
            damping = K1 * (1 - B + B * len(text) / usual_length)
            for pair, (word, count) in zip(vector, Counter(text).items()):
                pair[:] = numbers[word], count * (K1 + 1) / (count + damping)
        return vectors

    database = sqlite3.connect(":memory:")
    database.execute("CREATE VIRTUAL TABLE texts USING fts5(text)")
    database.executemany("INSERT INTO texts VALUES (?)", ([" ".join(text)] for text in texts))
    database.execute("INSERT INTO texts(texts) VALUES ('optimize')")

    def ask_sqlite(queries: list[list[str]]) -> None:
        for words in queries:
            database.execute(
                "SELECT rowid FROM texts WHERE texts MATCH ? ORDER BY rank LIMIT ?",
                (" OR ".join(f'"{word}"' for word in words), K)).fetchall()

    rows, points = [], pairs(texts)
    known = [
        sorted({word for word in text if word in counts}, key=counts.__getitem__) for text in asked]
    for name, most in (("all words", MOST_WORDS), ("the three rarest words", 3)):
        queries = [words[:most] for words in known if words]
        files = write(folder, points, pairs(queries))
        with shard(bench, files, 2 * MOST_WORDS, "Dot", "--sparse") as (_, ask):
            rounds = [(ask(USUAL, QUERIES)["seconds"], timed(partial(ask_sqlite, queries))[0])
                      for _ in range(3)]
        ours, theirs = (len(queries) / median(side) for side in zip(*rounds))
        rows.append(row(f"sparse queries/s, {name} of a definition", ours, theirs, "≥ 2"))
    return rows
