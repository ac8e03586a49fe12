"""qdrant-client's `migrate`: from a node to the model and back, and from node to node."""

import warnings

from qdrant_answers import is_same, plain
from qdrant_client import QdrantClient, models
from qdrant_values import LAYOUTS, Values

NAME = "migrated"


def content(client):
    """The points, and the settings that the model keeps."""
    params = client.get_collection(NAME).config.params
    return {
        "settings": params.model_dump(include={"vectors", "sparse_vectors"}),
        "points": plain(client.scroll(NAME, limit=1_000, with_vectors=True))}


def check_round_trip(values, writer, reader):
    writer.create_collection(NAME, **values.collection())
    writer.create_payload_index(NAME, "when", "datetime")
    # More than one page of `migrate`.
    writer.upsert(NAME, values.points([*values.ids, *range(100, 250)]))
    original, model = content(reader), QdrantClient(":memory:")
    reader.migrate(model, [NAME])
    assert is_same(content(model), original), (content(model), original)
    model.migrate(writer, [NAME], recreate_on_collision=True)
    assert is_same(content(reader), original), (content(reader), original)
    assert writer.delete_collection(NAME)


def check_settings(writer, reader):
    """The model forgets most settings. So a node is the destination, under another name."""
    writer.create_collection(
        NAME, models.VectorParams(size=2, distance="Dot", on_disk=True),
        sparse_vectors_config={"words": models.SparseVectorParams(
            index=models.SparseIndexParams(on_disk=True), modifier="idf")},
        shard_number=2, on_disk_payload=True,
        hnsw_config=models.HnswConfigDiff(m=24, ef_construct=80),
        optimizers_config=models.OptimizersConfigDiff(indexing_threshold=0))
    writer.create_payload_index(NAME, "when", "datetime")
    writer.create_payload_index(
        NAME, "text", models.TextIndexParams(type="text", min_token_len=2, max_token_len=20))
    writer.upsert(NAME, [models.PointStruct(id=each, vector=[1, each]) for each in range(3)])
    original = reader.get_collection(NAME)
    config = original.config
    assert (config.hnsw_config.m, config.hnsw_config.ef_construct) == (24, 80), config
    assert config.params.shard_number == 2 and config.params.vectors.on_disk, config
    assert config.params.on_disk_payload and config.optimizer_config.indexing_threshold == 0, config
    assert config.params.sparse_vectors["words"].index.on_disk, config
    assert original.payload_schema["text"].params.min_token_len == 2, original.payload_schema

    reader.migrate(Renaming(writer), [NAME], recreate_on_collision=True)
    copy = reader.get_collection("copy")
    assert (copy.config, copy.payload_schema) == (config, original.payload_schema), (copy, original)
    assert writer.delete_collection(NAME) and writer.delete_collection("copy")


class Renaming:
    """A client that calls every collection "copy", so one cluster can stand in for two."""

    def __init__(self, client):
        self.client = client

    def get_collections(self):
        return self.client.get_collections()

    def __getattr__(self, method):
        return lambda _name, *rest, **named: getattr(self.client, method)("copy", *rest, **named)


def check(first, last):
    warnings.filterwarnings("ignore", "Payload indexes have no effect")
    writer, reader = (QdrantClient(url=url, timeout=30, trust_env=False) for url in (first, last))
    for seed in range(len(LAYOUTS)):
        check_round_trip(Values(seed), writer, reader)
    check_settings(writer, reader)
