"""Embedding models that need no download."""

import zlib
from collections import Counter

from langchain_core.embeddings import Embeddings


def term_counts(text):
    """The indices and the values of a sparse vector. Like BM25's, the indices are hashes."""
    counts = Counter(zlib.crc32(word.encode()) for word in text.split())
    return list(counts), [float(count) for count in counts.values()]


class Words(Embeddings):
    """A bag of words. Like a real model it misses codes: words such as `e404`, with a digit."""

    def __init__(self, size=64):
        self.size = size

    def embed_query(self, text):
        indices = {zlib.crc32(word.encode()) % self.size for word in text.split() if word.isalpha()}
        return [float(index in indices) for index in range(self.size)]

    def embed_documents(self, texts):
        return [self.embed_query(text) for text in texts]
