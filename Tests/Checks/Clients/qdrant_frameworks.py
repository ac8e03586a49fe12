"""Frameworks and tools, each writing through one node and searching through another: URL…"""

import sys

import qdrant_hybrid
import qdrant_mem0
import qdrant_migrate
import qdrant_older_search
from langchain_core.documents import Document
from langchain_qdrant import QdrantVectorStore
from llama_index.core.schema import NodeRelationship, RelatedNodeInfo, TextNode
from llama_index.core.vector_stores import MetadataFilter, MetadataFilters, VectorStoreQuery
from llama_index.vector_stores.qdrant import QdrantVectorStore as LlamaStore
from qdrant_client import QdrantClient, models
from qdrant_stand_ins import Words

TEXTS = ["red fox", "red fox cub", "blue whale", "green frog"]
first, *_, last = sys.argv[1:]


def contents(documents):
    return [document.page_content for document in documents]


documents = [Document(text, metadata={"place": place}) for place, text in enumerate(TEXTS)]
for _ in range(2):
    QdrantVectorStore.from_documents(
        documents, Words(), url=first, collection_name="chain", force_recreate=True)
store = QdrantVectorStore.from_existing_collection("chain", Words(), url=last)
assert contents(store.similarity_search("fox", k=2)) == TEXTS[:2]
later = models.Filter(must=models.FieldCondition(key="metadata.place", range=models.Range(gt=0)))
assert contents(store.similarity_search("fox", k=1, filter=later)) == ["red fox cub"]
diverse = store.max_marginal_relevance_search("red fox", k=2, lambda_mult=0.9)
assert contents(diverse)[0] == "red fox" and "red fox cub" not in contents(diverse)
ids = store.add_texts(["grey fox"])
assert contents(store.get_by_ids(ids)) == ["grey fox"]
assert store.delete(ids) and store.get_by_ids(ids) == []

nodes = [
    TextNode(
        text=text, embedding=Words().embed_query(text), metadata={"place": place},
        relationships={NodeRelationship.SOURCE: RelatedNodeInfo(node_id=f"doc-{place}")})
    for place, text in enumerate(TEXTS)]
writer, rival = (LlamaStore("llama", client=QdrantClient(url=url)) for url in (first, last))
writer.add(nodes[:2])
# It finds that the collection already exists.
rival.add(nodes[2:])
store = LlamaStore("llama", client=QdrantClient(url=last))


def found(**more):
    query = VectorStoreQuery(Words().embed_query("fox"), similarity_top_k=1, **more)
    return [node.text for node in store.query(query).nodes]


assert found() == ["red fox"]
beyond = MetadataFilters(filters=[MetadataFilter(key="place", value=0, operator=">")])
assert found(filters=beyond) == ["red fox cub"]
writer.delete("doc-0")
assert found() == ["red fox cub"] and len(store.get_nodes()) == 3

qdrant_hybrid.check_langchain(first, last)
qdrant_hybrid.check_llama_index(first, last)
qdrant_mem0.check(first, last)
print("summary: LangChain, LlamaIndex and mem0 found what they had stored, in hybrid modes too")
qdrant_migrate.check(first, last)
qdrant_older_search.check(first, last)
print("summary: migrate kept points and settings, and points/search got the answers of the model")
