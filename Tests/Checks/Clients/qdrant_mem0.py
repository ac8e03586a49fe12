"""mem0 with its Qdrant store. Only its models are replaced."""

import json
import logging
import os
import tempfile
from types import SimpleNamespace
from urllib.parse import urlsplit

import numpy
from qdrant_stand_ins import Words, term_counts

FACTS = ["likes green tea", "likes green tea from shop s42", "owns a red bicycle"]


class Embedder:
    def __init__(self, _config):
        # The size of mem0's default model.
        self.words = Words(1_536)

    def embed(self, text, _action=None):
        return self.words.embed_query(text)

    def embed_batch(self, texts, _action=None):
        return self.words.embed_documents(texts)


class LanguageModel:
    """Finds the same facts in every conversation."""

    def __init__(self, _config):
        pass

    def generate_response(self, **_):
        return json.dumps({"memory": [{"text": fact} for fact in FACTS]})


class KeywordEncoder:
    def embed(self, texts):
        for indices, values in map(term_counts, texts):
            yield SimpleNamespace(indices=numpy.array(indices), values=numpy.array(values))


def connect(url, folder):
    # mem0 reads both when it is imported. Its telemetry would call PostHog and GitHub.
    os.environ.update(MEM0_TELEMETRY="False", MEM0_DIR=folder)
    from mem0 import Memory
    from mem0.memory import telemetry
    from mem0.utils.factory import EmbedderFactory, LlmFactory

    assert not telemetry.MEM0_TELEMETRY
    # It warns that spaCy is missing, which is optional.
    logging.getLogger("mem0.utils.spacy_models").setLevel(logging.ERROR)
    EmbedderFactory.provider_to_class["openai"] = f"{__name__}.Embedder"
    LlmFactory.register_provider("openai", f"{__name__}.LanguageModel")
    address = urlsplit(url)
    memory = Memory.from_config({"vector_store": {
        "provider": "qdrant", "config": {"host": address.hostname, "port": address.port}}})
    # No setting replaces this model, which fastembed would download.
    memory.vector_store._bm25_encoder = KeywordEncoder()
    return memory


def texts(answer):
    return [each["memory"] for each in answer["results"]]


def check_memories(writer, reader):
    ann, bob = {"user_id": "ann"}, {"user_id": "bob"}
    added = writer.add("a conversation", **ann)
    assert texts(added) == FACTS
    # The other node finds that they are known.
    assert texts(reader.add("the same conversation", **ann)) == []
    for day, text in [("2024-01-10", "likes black tea"), ("2024-03-10", "likes mint tea")]:
        writer.add(text, **bob, metadata={"seen": f"{day}T12:00:00Z"}, infer=False)
    assert sorted(texts(reader.get_all(filters=ann))) == FACTS

    # mem0 ignores errors of the keyword search and of creating an index, so look at their effects.
    assert texts(reader.search("green tea", filters=ann)) == FACTS[:2]
    hits = reader.vector_store.keyword_search("s42", filters=ann)
    assert [hit.payload["data"] for hit in hits] == [FACTS[1]]
    best = reader.search("tea from s42", filters=ann, explain=True)["results"][0]
    assert best["memory"] == FACTS[1] and best["score_details"]["bm25_score"] > 0, best
    assert "user_id" in reader.vector_store.col_info().payload_schema

    recent = {**bob, "seen": {"gte": "2024-02-01"}}
    assert texts(reader.search("tea", filters=recent)) == ["likes mint tea"]
    tea, _, bicycle = (each["id"] for each in added["results"])
    writer.update(bicycle, "owns a blue canoe")
    assert texts(reader.search("canoe", filters=ann)) == ["owns a blue canoe"]
    assert reader.vector_store.keyword_search("bicycle", filters=ann) == []
    writer.delete(tea)
    assert reader.get(tea) is None
    writer.delete_all(**ann)
    assert texts(reader.get_all(filters=ann)) == [] and len(texts(reader.get_all(filters=bob))) == 2
    writer.reset()
    assert texts(reader.get_all(filters=bob)) == []


def check(first, last):
    with tempfile.TemporaryDirectory() as folder:
        check_memories(connect(first, folder), connect(last, folder))
