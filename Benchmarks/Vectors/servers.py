"""Three nodes over HTTP beside one pgvector, and writes of keys beside searches."""

# The packages that it uses aren't installed where types are checked, or have no annotations.
# mypy: allow-untyped-calls, disable-error-code="import-not-found"

import http.client
import json
import re
import subprocess
import sys
from pathlib import Path
from statistics import median
from typing import Any

from data import QUERIES, Data, K
from library import EFFORTS, row
from runner.postgres import ENVIRONMENT, Postgres
from runner.processes import Place, wait_until
from runner.requests import Wrk
from runner.servers import KraftNodes
from runner.work import Settings

SECONDS = 4
CONNECTIONS = 8
# The longest statement builds the index.
INDEX_SECONDS = 3600
QUERY = "/collections/c/points/query"


def output(*command: Any, **more: Any) -> str:
    done = subprocess.run(
        [str(word) for word in command], capture_output=True, text=True, check=False, **more)
    if done.returncode != 0:
        raise SystemExit(f"{command[0]}: {done.stderr}")
    return str(done.stdout)


def wrk(connections: int, script: Any, url: str, *arguments: Any) -> Any:
    told = output(
        "wrk", "-t1", f"-c{connections}", f"-d{SECONDS}s", "-s", script, url, "--", *arguments)
    result = json.loads(told[told.rindex("\n{"):])
    if result["errors"]:
        raise SystemExit(f"{result['errors']} requests to {url} have failed")
    return result


def lowest_effort(recall_of: Any) -> int:
    return next(effort for effort in EFFORTS if recall_of(effort) >= 0.99)


class Kraft:
    def __init__(self, place: Any, node: str, data: Data) -> None:
        self.data, self.folder = data, Path(place.folder)
        ports = KraftNodes("kraft", node, flags=()).start(place, Settings(1, 0, 0, "")).http
        self.port, self.url = ports[0], f"http://127.0.0.1:{ports[0]}"
        kind = {"size": data.size, "distance": data.distance}
        self.ask("PUT", "/collections/c", {"vectors": kind})
        for start in range(0, len(data.points), 500):
            vectors = data.points[start:start + 500].tolist()
            batch = {"ids": list(range(start, start + len(vectors))), "vectors": vectors}
            self.ask("PUT", "/collections/c/points", {"batch": batch})
        for self.port in reversed(ports):
            wait_until("the graphs", 600, lambda: (
                self.ask("GET", "/collections/c?consistency=local")["status"] == "green"))
        self.effort = lowest_effort(lambda effort: data.recall([
            [point["id"] for point in self.ask("POST", QUERY, body)["points"]]
            for body in self.bodies({"hnsw_ef": effort})]))

    def ask(self, method: str, path: str, body: Any = None) -> Any:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        connection.request(method, path, body and json.dumps(body).encode())
        answer = json.load(connection.getresponse())
        connection.close()
        if answer["status"] != "ok":
            raise SystemExit(f"{path}: {answer}")
        return answer["result"]

    def bodies(self, params: Any) -> list[Any]:
        queries = self.data.queries.tolist()
        return [{"query": each, "limit": K, "params": params} for each in queries]

    def load(self, params: Any) -> list[Any]:
        """What wrk needs for such searches."""
        file = self.folder / "queries"
        file.write_text("\n".join(map(json.dumps, self.bodies(params))), encoding="ascii")
        return [Path(__file__).with_name("queries.lua"), self.url + QUERY, file]

    def rate(self) -> float:
        result = wrk(CONNECTIONS, *self.load({"hnsw_ef": self.effort}))
        return float(result["requests"] * 1e6 / result["us"])

    def write_p99(self, beside: list[Any]) -> float:
        with subprocess.Popen([str(word) for word in beside], stdout=subprocess.DEVNULL) as other:
            try:
                return float(wrk(4, Wrk.script, self.url, "put", 10_000, 128)["p99_us"])
            finally:
                other.kill()


class Pgvector:
    def __init__(self, place: Any, programs: Path, data: Data) -> None:
        self.folder = Path(place.folder)
        self.server = Postgres(place, programs, ["shared_buffers=2GB", "maintenance_work_mem=2GB"])
        operator, kind = ("<#>", "ip") if data.distance == "Cosine" else ("<->", "l2")
        self.sql("create extension vector")
        for table, vectors in (("points", data.points), ("queries", data.queries)):
            self.sql(f"create table {table} (id int primary key, v vector({data.size}) not null);"
                     f"alter table {table} alter v set storage plain")
            self.sql(f"copy {table} from stdin", "".join(
                f"{place}\t{vector}\n" for place, vector in enumerate(vectors.tolist())))
        self.sql(f"create index on points using hnsw (v vector_{kind}_ops)"
                 " with (m = 16, ef_construction = 100); analyze")
        self.nearest = f"select id from points order by v {operator} (%s) limit {K}"
        self.effort = lowest_effort(lambda effort: data.recall([
            line.strip("{}").split(",") for line in self.sql(
                f"set hnsw.ef_search = {effort};"
                f"select array({self.nearest % 'queries.v'}) from queries order by id").split()]))

    def sql(self, text: str, rows: str = "") -> str:
        return str(self.server.sql(text, rows, seconds=INDEX_SECONDS))

    def rate(self) -> float:
        script = self.folder / "query.sql"
        query = self.nearest % "select v from queries where id = :number"
        script.write_text(f"\\set number random(0, {QUERIES - 1})\n{query};\n", encoding="ascii")
        told = output(
            *self.server.client("pgbench"), "-n", "-M", "prepared", "-c", CONNECTIONS,
            "-T", SECONDS, "-f", script,
            env=ENVIRONMENT | {"PGOPTIONS": f"-c hnsw.ef_search={self.effort}"})
        return float(re.findall(r"tps = ([0-9.]+)", told)[0])


def measure(data: Data, node: str, postgres: Path) -> list[list[str]]:
    with Place(None) as place:
        ours, rows = Kraft(place, node, data), []
        if postgres.exists():
            theirs = Pgvector(place, postgres, data)
            rates = [(ours.rate(), theirs.rate()) for _ in range(3)]
            rows.append(row("queries/s of servers at recall 0.99", *medians(rates), "≥ 2"))
        script, url, file = ours.load({"exact": True})
        searching = ["wrk", "-t1", "-c2", "-d60s", "-s", script, url, "--", file]
        spinning = [sys.executable, "-c", "while True: pass"]
        times = [(ours.write_p99(searching), ours.write_p99(spinning)) for _ in range(3)]
        return [*rows, row("p99 µs of writes beside searches, or a spin", *medians(times), "≤ 1.5")]


def medians(pairs: list[tuple[float, float]]) -> tuple[float, float]:
    return median(pair[0] for pair in pairs), median(pair[1] for pair in pairs)
