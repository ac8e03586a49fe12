"""The two sets of vectors, and their true neighbours."""

# The packages that it uses aren't installed where types are checked, or have no annotations.
# mypy: allow-untyped-calls, disable-error-code="import-not-found"

import gzip
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy

QUERIES = 1_000
K = 10
MODEL = "Xenova/all-MiniLM-L6-v2"


@dataclass
class Data:
    name: str
    distance: str
    # Of raw floats: the points, and the queries.
    files: list[Path]
    size: int

    def __post_init__(self) -> None:
        self.points, self.queries = (
            numpy.fromfile(file, "<f4").reshape(-1, self.size) for file in self.files)
        # The cosine's vectors have the length 1, so Euclid's order is its order too.
        points = self.points.astype("f8")
        squares = (points * points).sum(axis=1)
        self.nearest = []
        queries = self.queries.astype("f8")
        products = (row for part in numpy.array_split(queries, 10) for row in part @ points.T)
        for query, product in zip(queries, products):
            gaps = squares - 2 * product + query @ query
            limit = numpy.partition(gaps, K - 1)[K - 1]
            self.nearest.append(set(numpy.flatnonzero(gaps <= limit * (1 + 1e-6)).tolist()))

    def recall(self, answers: Any) -> float:
        found = sum(len(right & set(map(int, ids))) for right, ids in zip(self.nearest, answers))
        return found / K / len(answers)


def fashion() -> list[Any]:
    def images(name: str) -> Any:
        with gzip.open(f"/usr/share/datasets/fashion-mnist/{name}-images-idx3-ubyte.gz") as file:
            return numpy.frombuffer(file.read(), "u1", offset=16).reshape(-1, 784)

    return [images("train"), images("t10k")[:QUERIES]]


def definitions() -> list[str]:
    lines = Path("/usr/share/wordnet/data.noun").read_text(encoding="utf-8").splitlines()
    return list(dict.fromkeys(
        line.split("|")[1].split(";")[0].strip() for line in lines if "|" in line))


def wordnet() -> list[Any]:
    import onnxruntime
    from huggingface_hub import hf_hub_download
    from tokenizers import Tokenizer

    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json"))
    model = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model.onnx"))
    tokens = [
        [token for token in tokenizer.encode(text).ids if token]
        for text in definitions()[:21 * QUERIES]]
    vectors = numpy.zeros((len(tokens), 384), "f4")
    # Texts of one length need no padding.
    for length in {len(each) for each in tokens}:
        places = [place for place, each in enumerate(tokens) if len(each) == length]
        for start in range(0, len(places), 64):
            some = places[start:start + 64]
            ids = numpy.array([tokens[place] for place in some], "i8")
            inputs = {"input_ids": ids, "attention_mask": ids * 0 + 1, "token_type_ids": ids * 0}
            vectors[some] = model.run(None, inputs)[0].mean(axis=1)
    vectors /= numpy.linalg.norm(vectors, axis=1, keepdims=True)
    return [numpy.delete(vectors, slice(0, None, 21), axis=0), vectors[::21]]


def load(folder: Path) -> list[Data]:
    """Makes the files if they are missing."""
    sets = []
    for make, distance, size in ((fashion, "Euclid", 784), (wordnet, "Cosine", 384)):
        files = [folder / f"{make.__name__}-{part}.f32" for part in ("points", "queries")]
        if not files[1].exists():
            for file, vectors in zip(files, make()):
                vectors.astype("<f4").tofile(file)
        sets.append(Data(make.__name__, distance, files, size))
    return sets
