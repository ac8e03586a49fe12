"""The hybrid modes of LangChain and LlamaIndex."""

from langchain_qdrant import QdrantVectorStore, RetrievalMode, SparseEmbeddings, SparseVector
from llama_index.core.schema import NodeRelationship, RelatedNodeInfo, TextNode
from llama_index.core.vector_stores import MetadataFilter, MetadataFilters, VectorStoreQuery
from llama_index.vector_stores.qdrant import QdrantVectorStore as LlamaStore
from qdrant_client import QdrantClient, models
from qdrant_stand_ins import Words, term_counts

TEXTS = ["disk full", "disk full again e28 e29", "disk slow today", "old cable broke e29"]
# The dense model ranks the texts in their order. The sparse model sees the codes, and prefers the
# second text.
QUESTION = "disk full e28 e29"


class Terms(SparseEmbeddings):
    def embed_query(self, text):
        indices, values = term_counts(text)
        return SparseVector(indices=indices, values=values)

    def embed_documents(self, texts):
        return [self.embed_query(text) for text in texts]


def check_langchain(first, last):
    settings = {
        "embedding": Words(), "sparse_embedding": Terms(), "collection_name": "chain-hybrid"}
    writer = QdrantVectorStore.from_texts(
        TEXTS, metadatas=[{"index": index} for index in range(4)], ids=list(range(4)),
        url=first, retrieval_mode=RetrievalMode.HYBRID, **settings)

    def found(mode, question=QUESTION, **more):
        store = QdrantVectorStore.from_existing_collection(
            url=last, retrieval_mode=mode, **settings)
        hits = store.similarity_search_with_score(question, **more)
        return [(hit.metadata["index"], round(score, 4)) for hit, score in hits]

    assert found(RetrievalMode.DENSE, k=1) == [(0, 1)]
    assert found(RetrievalMode.SPARSE, k=2) == [(1, 4), (0, 2)]
    # RRF gives 1/2 for a first rank and 1/3 for a second one.
    assert sorted(found(RetrievalMode.HYBRID, k=2)) == [(0, 0.8333), (1, 0.8333)]
    dbsf = models.FusionQuery(fusion="dbsf")
    assert found(RetrievalMode.HYBRID, hybrid_fusion=dbsf)[0][0] == 1
    later = models.Filter(must=models.FieldCondition(key="metadata.index", range={"gt": 0}))
    assert found(RetrievalMode.HYBRID, k=1, filter=later) == [(1, 1)]
    assert writer.delete([1])
    assert found(RetrievalMode.HYBRID, k=1) == [(0, 1)]


def check_llama_index(first, last):
    def encode(texts):
        return tuple(map(list, zip(*map(term_counts, texts))))

    def store(url):
        return LlamaStore(
            "llama-hybrid", client=QdrantClient(url=url), enable_hybrid=True,
            sparse_doc_fn=encode, sparse_query_fn=encode)

    writer = store(first)
    writer.add([
        TextNode(
            text=text, embedding=Words().embed_query(text), metadata={"index": index},
            relationships={NodeRelationship.SOURCE: RelatedNodeInfo(node_id=f"doc-{index}")})
        for index, text in enumerate(TEXTS)])
    reader = store(last)

    def found(mode, **more):
        query = VectorStoreQuery(
            Words().embed_query(QUESTION), query_str=QUESTION, mode=mode, similarity_top_k=4,
            **more)
        return [node.metadata["index"] for node in reader.query(query).nodes]

    assert found("default") == [0, 1, 2, 3]
    assert found("sparse")[:2] == [1, 0]
    assert found("hybrid") == [1, 0, 2, 3]
    later = MetadataFilters(filters=[MetadataFilter(key="index", value=1, operator=">")])
    assert found("hybrid", filters=later) == [2, 3]
    writer.delete("doc-1")
    assert found("hybrid") == [0, 2, 3]
