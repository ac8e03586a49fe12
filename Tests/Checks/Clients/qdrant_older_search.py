"""`points/search` and its batch by plain HTTP, since today's client no longer has them."""

import httpx
from qdrant_answers import is_same, plain
from qdrant_client import QdrantClient, models
from qdrant_values import LAYOUTS, Values

NAME = "older"


def random_search(values, model):
    """A request's body, and what the model answers to the same search as a query."""
    name, pick = values.pick(values.names), values.pick
    vector = values.vector(name)
    options = dict(values.some([
        ("filter", values.clauses()), ("offset", 2), ("score_threshold", pick([0.3, 3])),
        ("with_payload", pick([True, ["n"]])), ("with_vector", True)]))
    options["limit"] = pick([1, 5, 50])
    named = {"name": name, "vector": plain(vector)}
    body = {"vector": named if name else pick([vector, named]), **options}
    # Unlike the client, the server leaves payloads out unless they are asked for.
    query = models.QueryRequest(
        query=vector, using=name or None, **{"with_payload": False, **options})
    return body, plain(model.query_batch_points(NAME, [query])[0].points)


def check_searches(values, model, http):
    def post(path, body):
        answer = http.post(f"/collections/{NAME}/points/{path}", json=body)
        assert answer.is_success and answer.json()["status"] == "ok", (body, answer.text)
        return answer.json()["result"]

    def typed(points):
        return [plain(models.ScoredPoint(**point)) for point in points]

    bodies, expected = zip(*(random_search(values, model) for _ in range(20)))
    assert any(expected)
    batch = post("search/batch", {"searches": bodies})
    for body, theirs, in_batch in zip(bodies, expected, batch, strict=True):
        for ours in (typed(post("search", body)), typed(in_batch)):
            assert is_same(ours, theirs), (values.seed, body, ours, theirs)


def check(first, last):
    writer = QdrantClient(url=first, timeout=30, trust_env=False)
    with httpx.Client(base_url=last, timeout=30, trust_env=False) as http:
        for seed in range(len(LAYOUTS)):
            values, model = Values(seed), QdrantClient(":memory:")
            settings, points = values.collection(), values.points(values.ids)
            for client in (writer, model):
                client.create_collection(NAME, **settings)
                client.upsert(NAME, points)
            check_searches(values, model, http)
            assert writer.delete_collection(NAME)
