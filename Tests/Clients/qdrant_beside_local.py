"""Makes the same random calls to nodes and to Qdrant's own model, and compares: SEEDS URL…"""

import json
import math
import random
import sys
import uuid
import warnings

from qdrant_client import QdrantClient, models

CALLS = 120
SIZE = 5
KEYS = ["n", "tag", "text", "a.b", "list", "list[].x", "list[0]", "none", "f"]
VALUES = [0, 1, 2, True, False, "red", "Red", "blue"]


class Calls:
    def __init__(self, seed):
        self.dice = random.Random(seed)
        self.pick = self.dice.choice
        self.names = self.pick([[""], [""], ["one", "two"]])
        self.ids = [*range(25), 2**64 - 1]
        self.ids += [uuid.UUID(int=self.dice.getrandbits(128)).hex for _ in range(15)]

    def some(self, items, most):
        return self.dice.sample(items, self.dice.randint(1, most))

    def vector(self):
        return [self.dice.gauss(0, 1) for _ in range(SIZE)]

    def payload(self):
        pick = self.pick
        fields = {
            "n": pick([0, 1, 2, 1.0, None, [1, 2]]), "f": self.dice.random(), "tag": pick(VALUES),
            "text": pick(["The quick fox", "a QUICK, brown-dog", "\u00dcber fox", ["dog", 1], ""]),
            "a": pick([{"b": pick(VALUES), "c": 1}, {"b": []}, 7, {}]),
            "list": pick([[], [None], [{"x": 1}, {"x": "red", "y": 2}], ["red", 0]]),
        }
        return dict(self.some(list(fields.items()), 6))

    def condition(self, depth):
        pick, key = self.pick, self.pick(KEYS)
        several = pick([[0, 2], ["red", "blue"], []])
        return pick([
            lambda: {"key": key, "match": {"value": pick(VALUES)}},
            lambda: {"key": key, "match": {pick(["any", "except"]): several}},
            lambda: {
                "key": "text", "match": {"text": pick(["quick", "FOX \u00fcber", "do", "dog"])}},
            lambda: {"key": key, "range": {bound: pick([0, 0.5, 1, 2]) for bound in self.some(
                ["lt", "lte", "gt", "gte"], 2)}},
            lambda: {pick(["is_empty", "is_null"]): {"key": key}},
            lambda: {"has_id": self.some(self.ids, 20)},
            lambda: self.clauses(depth + 1) if depth < 2 else {"must": []},
        ])()

    def clauses(self, depth=0):
        return {
            clause: [self.condition(depth) for _ in range(self.pick([0, 1, 1, 2]))]
            for clause in self.some(["must", "should", "must_not"], 2)}

    def filter(self):
        return models.Filter(**self.clauses())

    def view(self):
        return {"with_vectors": self.pick([True, False]), "with_payload": self.pick([
            True, False, ["n", "a.b"], models.PayloadSelectorExclude(exclude=["list[].x", "f"])])}

    def upsert(self):
        ids = self.some(self.ids, 12)
        vectors = {name: [self.vector() for _ in ids] for name in self.names}
        payloads = [self.payload() for _ in ids]
        if self.dice.random() < 0.4:
            return models.Batch(ids=ids, vectors=vectors.get("", vectors), payloads=payloads)
        return [
            models.PointStruct(id=each, payload=payloads[place], vector={
                name: vectors[name][place] for name in self.some(self.names, len(self.names))})
            for place, each in enumerate(ids)]

    def search(self, present):
        pick, using = self.pick, self.pick(self.names)
        sources = [each for each, names in present.items() if using in names]
        query = pick(sources) if sources and self.dice.random() < 0.3 else self.vector()
        if self.dice.random() < 0.3:
            mmr = models.Mmr(diversity=pick([None, 0.2, 0.9]), candidates_limit=pick([None, 20]))
            query = models.NearestQuery(nearest=query, mmr=mmr)
        return {
            "query": query, "using": using or None, "limit": pick([1, 5, 50]),
            "offset": pick([0, 0, 3]), "score_threshold": pick([None, None, 0.3, 3])}

    def next(self, present):
        pick = self.pick
        chosen = self.some(list(present), min(4, len(present))) if present else self.filter()
        points = pick([chosen, self.filter()])
        upsert = ("upsert", lambda: {"points": self.upsert()})
        query = ("query_points", lambda: {
            **self.search(present), **self.view(), "query_filter": pick([None, self.filter()])})
        name, make = pick([
            upsert, upsert, upsert, query, query, query,
            ("query_points", lambda: {"query_filter": self.filter(), "offset": 1}),
            ("query_batch_points", lambda: {"requests": [
                models.QueryRequest(**self.search(present), filter=self.filter()) for _ in "ab"]}),
            ("retrieve", lambda: {"ids": self.some(self.ids, 6), **self.view()}),
            ("count", lambda: {"count_filter": self.filter()}),
            ("scroll", lambda: {
                "scroll_filter": pick([None, self.filter()]), "limit": pick([1, 7, 100]),
                "offset": pick([None, *self.ids[::9]]), **self.view()}),
            ("delete", lambda: {"points_selector": pick([points, self.some(self.ids, 3)])}),
            ("set_payload", lambda: {
                "payload": self.payload(), "points": points,
                "key": pick([None, None, "a", "a.b"])}),
            ("overwrite_payload", lambda: {"payload": self.payload(), "points": chosen}),
            ("delete_payload", lambda: {"keys": self.some(KEYS[:6], 2), "points": points}),
            ("clear_payload", lambda: {"points_selector": chosen}),
            ("create_payload_index", lambda: {"field_name": pick(KEYS), "field_schema": "keyword"}),
        ])
        return name, make()


def plain(value):
    if isinstance(value, models.UpdateResult):
        return value.status
    if hasattr(value, "model_dump"):
        return value.model_dump()
    return [plain(item) for item in value] if isinstance(value, list | tuple) else value


def is_same(ours, theirs):
    if isinstance(ours, dict) and isinstance(theirs, dict):
        return ours.keys() == theirs.keys() and all(is_same(ours[key], theirs[key]) for key in ours)
    if isinstance(ours, list) and isinstance(theirs, list):
        return len(ours) == len(theirs) and all(map(is_same, ours, theirs))
    if isinstance(ours, float) and isinstance(theirs, float):
        return math.isclose(ours, theirs, abs_tol=1e-5)
    return type(ours) is type(theirs) and ours == theirs


def compare(seed, nodes):
    calls, model = Calls(seed), QdrantClient(":memory:")
    distance = ["Cosine", "Euclid", "Dot", "Manhattan"][seed % 4]
    vectors = {name: models.VectorParams(size=SIZE, distance=distance) for name in calls.names}
    for client in (nodes[0], model):
        client.create_collection("c", vectors.get("", vectors), shard_number=1 + seed % 3)
    try:
        for number in range(CALLS):
            present = {
                point.id: point.vector if isinstance(point.vector, dict) else [""]
                for point in model.scroll("c", limit=100, with_vectors=True)[0]}
            name, arguments = calls.next(present)
            ours, theirs = (
                plain(getattr(client, name)("c", **arguments))
                for client in (calls.pick(nodes), model))
            if not is_same(ours, theirs):
                print(f"seed {seed}, call {number}: {name} {arguments}")
                print("ours:", json.dumps(ours), "\nmodel:", json.dumps(theirs))
                return False
        return nodes[0].get_collection("c").points_count == model.count("c").count
    finally:
        assert nodes[-1].delete_collection("c") and not nodes[0].collection_exists("c")


warnings.filterwarnings("ignore", "Payload indexes have no effect")
seeds = int(sys.argv[1])
clients = [QdrantClient(url=url, timeout=30, trust_env=False) for url in sys.argv[2:]]
same = sum(compare(seed, clients) for seed in range(seeds))
print(f"summary: {same} of {seeds} sequences of {CALLS} Qdrant calls got the answers of its model")
sys.exit(same != seeds)
