"""Random collections, points and filters for Qdrant's client."""

import random
import uuid

from qdrant_client import models

SIZE = 5
DISTANCES = ["Cosine", "Dot", "Euclid", "Manhattan"]
# The names of the dense vectors, and of the sparse ones. With four distances and three numbers of
# shards, 60 seeds try each combination.
LAYOUTS = [
    ([""], ["idf"]), ([], ["idf", "sparse"]), (["one", "two"], ["idf", "sparse"]),
    ([""], []), (["one", "two"], [])]
INDICES = [0, 1, 2, 3, 255, 65_536, 2**24 + 1, 2**31 - 1, 2**31, 2**32 - 2, 2**32 - 1]
KEYS = ["n", "tag", "text", "a.b", "list", "list[].x", "list[0]", "none", "f"]
VALUES = [0, 1, 2, True, False, "red", "Red", "blue"]
# The first four are the same instant.
DATES = [
    "2024-02-29T00:00:00Z", "2024-02-29", "2024-02-29T05:30:00+05:30", "2024-02-28 16:00:00-08:00",
    "2024-02-29T00:00:00.000001Z", "2024-02-28T23:59:59.999", "2024-03-01 12:30",
    "1969-12-31T23:59:59.5Z", "2400-01-01T00:00:00Z"]


class Values:
    """Vectors are drawn from continuous distributions, so no two points get the same score."""

    def __init__(self, seed):
        self.seed = seed
        self.dice = random.Random(seed)
        self.pick = self.dice.choice
        self.dense, self.sparse = LAYOUTS[seed % len(LAYOUTS)]
        self.distances = {
            name: DISTANCES[(seed - index) % 4] for index, name in enumerate(self.dense)}
        self.names = self.dense + self.sparse
        self.indexed = set()
        self.ids = [*range(25), 2**64 - 1]
        self.ids += [uuid.UUID(int=self.dice.getrandbits(128)).hex for _ in range(15)]

    def chance(self, probability):
        return self.dice.random() < probability

    def some(self, items, most=None):
        return self.dice.sample(items, self.dice.randint(1, min(most or len(items), len(items))))

    def collection(self):
        """The arguments of `create_collection`."""
        dense = {
            name: models.VectorParams(size=SIZE, distance=distance)
            for name, distance in self.distances.items()}
        sparse = {
            name: models.SparseVectorParams(modifier="idf" if name == "idf" else None)
            for name in self.sparse}
        return {
            "vectors_config": dense.get("", dense), "sparse_vectors_config": sparse or None,
            "shard_number": 1 + self.seed % 3,
            "hnsw_config": self.pick([None, models.HnswConfigDiff(m=0)])}

    def vector(self, name):
        if name in self.dense:
            return [self.dice.gauss(0, 1) for _ in range(SIZE)]
        indices = [] if self.chance(0.05) else self.some(INDICES, 5)
        return models.SparseVector(
            indices=indices, values=[self.dice.gauss(0.7, 1) for _ in indices])

    def vectors(self):
        """Some of a point's vectors."""
        names = self.pick([self.names, self.some(self.names)])
        vectors = {name: self.vector(name) for name in names}
        return vectors[""] if names == [""] and self.chance(0.5) else vectors

    def payload(self):
        pick = self.pick
        fields = {
            "n": pick([0, 1, 2, 1.0, None, [1, 2]]), "f": self.dice.random(), "tag": pick(VALUES),
            "text": pick(["The quick fox", "a QUICK, brown-dog", "\u00dcber fox", ["dog", 1], ""]),
            "a": pick([{"b": pick(VALUES), "c": 1}, {"b": []}, {"b": [1, "red"]}, 7, {}]),
            "list": pick([[], [None], [{"x": 1}, {"x": "red", "y": 2}], ["red", 0]]),
            "when": pick([*DATES, self.some(DATES, 3), "2023-02-29", "soon", None]),
        }
        return dict(self.some(list(fields.items())))

    def points(self, ids):
        """A list or a batch. Only these payloads have a `rank`, so no two points share one."""
        payloads = [{**self.payload(), "rank": self.rank()} for _ in ids]
        if self.chance(0.4):
            vectors = {name: [self.vector(name) for _ in ids] for name in self.names}
            return models.Batch(
                ids=ids, vectors=vectors[""] if self.names == [""] else vectors, payloads=payloads)
        return [
            models.PointStruct(id=each, payload=payload, vector=self.vectors())
            for each, payload in zip(ids, payloads)]

    def rank(self):
        return self.dice.randint(-2**40, 2**40)

    def range(self, values):
        return {bound: self.pick(values) for bound in self.some(["lt", "lte", "gt", "gte"], 2)}

    def condition(self, depth):
        pick, key = self.pick, self.pick(KEYS)
        several = pick([[0, 2], ["red", "blue"], []])
        # The model ignores indexes. In Qdrant itself, they change what `except` does with texts,
        # and what a range of numbers does with dates.
        lists = {"any": several, "except": [0, 2] if key in self.indexed else several}
        dated = key if "when" in self.indexed else "when"
        return pick([
            lambda: {"key": key, "match": {"value": pick(VALUES)}},
            lambda: {"key": key, "match": dict([pick(list(lists.items()))])},
            lambda: {
                "key": "text", "match": {"text": pick(["quick", "FOX \u00fcber", "do", "dog"])}},
            lambda: {"key": pick([key, key, dated]), "range": self.range([0, 0.5, 1, 2])},
            lambda: {"key": pick(["when", "when", "when", key]), "range": self.range(DATES)},
            lambda: {pick(["is_empty", "is_null"]): {"key": key}},
            lambda: {"has_id": self.some(self.ids, 20)},
            lambda: self.clauses(depth + 1) if depth < 2 else {"must": []},
        ])()

    def clauses(self, depth=0):
        return {
            clause: [self.condition(depth) for _ in range(self.pick([0, 1, 1, 2]))]
            for clause in self.some(["must", "should", "must_not"], 2)}

    def filter(self, probability=1):
        return models.Filter(**self.clauses()) if self.chance(probability) else None

    def view(self):
        return {
            "with_vectors": self.pick([True, True, False, False, self.some(self.names)]),
            "with_payload": self.pick([
                True, False, ["n", "a.b"],
                models.PayloadSelectorExclude(exclude=["list[].x", "f"])])}
