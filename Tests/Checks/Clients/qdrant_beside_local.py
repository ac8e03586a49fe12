"""Makes the same random calls to nodes and to Qdrant's own model, and compares: SEEDS URL…

SEEDS is a count, or a range such as 7-7. The cluster needs `--placement automatic`.
"""

import json
import sys
import warnings
from concurrent.futures import ThreadPoolExecutor

from qdrant_answers import is_same, is_same_but_for_ties, plain
from qdrant_calls import next_call
from qdrant_client import QdrantClient, models
from qdrant_client.http.exceptions import ApiException
from qdrant_client.http.models import QueryResponse
from qdrant_queries import may_tie
from qdrant_splits import Split
from qdrant_values import Values

CALLS = 160
# Creating a collection waits for elections, so this many sequences create theirs at the same time.
PREPARED_TOGETHER = 6


def is_model(client):
    return client.init_options["location"] == ":memory:"


def query_up_to_score(client, index, **arguments):
    """Repeats a query with one of its scores as the threshold. Only a fusion keeps that score."""
    first = client.query_points(**arguments)
    if not first.points:
        return first
    index = min(index, len(first.points) - 1)
    if not is_model(client):
        return client.query_points(**arguments, score_threshold=first.points[index].score)
    # The model normalizes its vectors again in each search, so it may not repeat a score exactly.
    is_fusion = not isinstance(arguments["query"], models.NearestQuery)
    return QueryResponse(points=first.points[:index + is_fusion])


def change_m(client, collection_name, m):
    """The model ignores `m`, so only a node is asked whether it has changed."""
    if is_model(client):
        return [True, m]
    is_done = client.update_collection(collection_name, hnsw_config=models.HnswConfigDiff(m=m))
    return [is_done, client.get_collection(collection_name).config.hnsw_config.m]


def answer(client, name, arguments):
    own = {"query_up_to_score": query_up_to_score, "change_m": change_m}
    try:
        result = own.get(name, getattr(QdrantClient, name, None))(client, **arguments)
    except ApiException as error:
        return str(error)
    # After a fusion, the model shows the `order_value` of whichever prefetch had the point first.
    if is_model(client) and not isinstance(arguments.get("query"), models.OrderByQuery):
        for response in result if isinstance(result, list) else [result]:
            for point in getattr(response, "points", []):
                point.order_value = None
    return plain(result)


def differs_only_in_ties(ours, theirs, model, name, arguments):
    if isinstance(ours, str) or not may_tie(arguments.get("query", arguments.get("order_by"))):
        return False
    ranking = answer(model, name, {**arguments, "limit": 1_000, "offset": None})
    if name == "scroll":
        return ours[1] is None and is_same_but_for_ties(ours[0], theirs[0], ranking[0])
    return is_same_but_for_ties(ours["points"], theirs["points"], ranking["points"])


class Sequence:
    """The calls of one seed. It stops at the first answer that differs."""

    def __init__(self, seed, nodes):
        self.seed, self.nodes = seed, nodes
        self.values, self.model = Values(seed), QdrantClient(":memory:")
        # Aliases need a second collection to switch to.
        self.collections = [f"c{seed}", f"d{seed}"] if seed % 3 == 0 else [f"c{seed}"]
        self.settings = self.values.collection()
        self.splits = seed % 7 in (0, 2, 4)
        self.call_count = 0

    def call(self, name, arguments):
        self.call_count += 1
        ours = answer(self.values.pick(self.nodes), name, arguments)
        theirs = answer(self.model, name, arguments)
        if is_same(ours, theirs) or differs_only_in_ties(ours, theirs, self.model, name, arguments):
            return True
        shown = json.dumps(
            arguments,
            default=lambda value: value.model_dump(mode="json", exclude_none=True, by_alias=True))
        print(f"seed {self.seed}, call {self.call_count}: {name} {shown}")
        print("ours:", json.dumps(ours), "\nmodel:", json.dumps(theirs))
        print(f"replay: {sys.executable} {sys.argv[0]} {self.seed}-{self.seed} URL…")
        return False

    def random_calls(self, count):
        return all(
            self.call(*next_call(self.values, self.model, self.collections)) for _ in range(count))

    def fill(self, name):
        points = self.values.points(self.values.dice.sample(self.values.ids, 30))
        return self.call("upsert", {"collection_name": name, "points": points})

    def calls_through_split(self, count):
        # A shard without points has no median to split at.
        if not self.fill(self.collections[0]):
            return False
        split = Split(self.values.pick(self.nodes).init_options["url"], self.collections[0])
        is_right = self.random_calls(count)
        split.wait()
        return is_right

    def has_same_content(self, name):
        everything = {"collection_name": name, "limit": 100, "with_vectors": True}
        count = self.nodes[0].get_collection(name).points_count
        return self.call("scroll", everything) and count == self.model.count(name).count

    def create(self, name):
        for client in (self.nodes[0], self.model):
            client.create_collection(name, **self.settings)

    def run(self):
        try:
            middle = self.calls_through_split if self.splits else self.random_calls
            return (
                all(map(self.fill, self.collections)) and self.random_calls(CALLS // 2)
                and middle(CALLS // 4) and self.random_calls(CALLS // 4)
                and all(map(self.has_same_content, self.collections)))
        finally:
            for name in self.collections:
                assert self.nodes[-1].delete_collection(name)
                assert not self.nodes[0].collection_exists(name)
            assert not self.nodes[0].get_aliases().aliases


def count_same(seeds, nodes):
    sequences = [Sequence(seed, nodes) for seed in seeds]
    with ThreadPoolExecutor(2 * len(seeds)) as pool:
        creations = [
            pool.submit(each.create, name) for each in sequences for name in each.collections]
    for creation in creations:
        creation.result()
    return sum(each.run() for each in sequences)


def main():
    warnings.filterwarnings("ignore", "Payload indexes have no effect")
    first, _, last = sys.argv[1].partition("-")
    seeds = range(int(first), int(last) + 1) if last else range(int(first))
    nodes = [QdrantClient(url=url, timeout=30, trust_env=False) for url in sys.argv[2:]]
    same = sum(
        count_same(seeds[start:start + PREPARED_TOGETHER], nodes)
        for start in range(0, len(seeds), PREPARED_TOGETHER))
    print(
        f"summary: {same} of {len(seeds)} sequences of {CALLS} Qdrant calls got the answers of "
        "its model")
    sys.exit(same != len(seeds))


if __name__ == "__main__":
    main()
