"""Random calls of Qdrant's client, each as a method's name and its arguments."""

from qdrant_client import models
from qdrant_queries import Queries
from qdrant_values import KEYS

# A node refuses to delete a path that ends in an index.
DELETABLE = [key for key in KEYS if key != "list[0]"] + [
    "list[0].x", "list[1].y", "list[2].x", "list[]", "a.b[]", "when"]
ALIASES = ["live", "next", "old"]


def read(values, present):
    """`present` has the names of each point's vectors, by its id."""
    pick, queries = values.pick, Queries(values, present)

    def query(make):
        return "query_points", lambda: {
            **make(), **values.view(), "query_filter": values.filter(0.4)}

    name, make = pick([
        *[query(queries.scored)] * 7, query(queries.ordered),
        ("query_points", lambda: {"query_filter": values.filter(), "offset": 1}),
        ("query_up_to_score", lambda: {**queries.without_ties(), "index": pick([0, 1, 4])}),
        ("query_batch_points", lambda: {"requests": [queries.request(), queries.request()]}),
        ("retrieve", lambda: {"ids": values.some(values.ids, 6), **values.view()}),
        ("count", lambda: {"count_filter": values.filter()}),
        ("scroll", lambda: {
            "scroll_filter": values.filter(0.5), "limit": pick([1, 7, 100]),
            "offset": pick([None, *values.ids[::9]]), **values.view()}),
        ("scroll", lambda: {
            "scroll_filter": values.filter(0.3), "limit": pick([1, 7, 100]),
            "order_by": pick([queries.order(), queries.order(), "f"]), **values.view()}),
    ])
    return name, make()


def write(values, ids):
    """`ids` are points that exist: the model raises an error for the others."""
    pick = values.pick
    upsert = ("upsert", lambda: {"points": values.points(values.some(values.ids, 12))})
    if not ids:
        return upsert[0], upsert[1]()
    chosen = values.some(ids, 4)
    points = pick([chosen, values.filter()])
    name, make = pick([
        upsert, upsert, upsert, upsert,
        ("delete", lambda: {"points_selector": pick([points, values.some(values.ids, 3)])}),
        ("set_payload", lambda: {
            "payload": values.payload(), "points": points, "key": pick([None, None, "a", "a.b"])}),
        ("overwrite_payload", lambda: {"payload": values.payload(), "points": chosen}),
        ("delete_payload", lambda: {"keys": values.some(DELETABLE, 3), "points": points}),
        ("clear_payload", lambda: {"points_selector": chosen}),
        ("update_vectors", lambda: {
            "points": [models.PointVectors(id=each, vector=values.vectors()) for each in chosen]}),
        ("delete_vectors", lambda: {
            "vectors": values.some(values.names, 2), "points": pick([chosen, points])}),
    ])
    return name, make()


def operation(name, arguments):
    """A write as one operation of a batch."""
    rest = dict(arguments)
    points = rest.pop("points_selector" if "points_selector" in rest else "points")
    kind = {models.Filter: "filter", models.Batch: "batch"}.get(type(points), "points")
    if name == "delete_vectors":
        rest = {"vector": rest["vectors"]}
    model = getattr(models, name.title().replace("_", "") + "Operation")
    return model(**{name: {kind: points, **rest}})


def batch(values, ids):
    """Later operations use the points that earlier ones have written, so their order matters."""
    operations = []
    for _ in range(values.pick([1, 3, 6])):
        name, arguments = write(values, ids)
        operations.append(operation(name, arguments))
        if name == "upsert":
            points = arguments["points"]
            ids = points.ids if isinstance(points, models.Batch) else [each.id for each in points]
        elif name == "delete":
            ids = []
    return "batch_update_points", {"update_operations": operations}


def change_settings(values):
    name, arguments = values.pick([
        ("create_payload_index", {"field_name": values.pick(KEYS), "field_schema": "keyword"}),
        ("create_payload_index", {"field_name": "when", "field_schema": "datetime"}),
        ("change_m", {"m": values.pick([0, 8, 16, 32])}),
    ])
    if name == "create_payload_index":
        values.indexed.add(arguments["field_name"])
    return name, arguments


def change_aliases(values, collections, aliases):
    """`aliases` are those that exist."""
    def create(alias):
        return models.CreateAliasOperation(
            create_alias={"collection_name": values.pick(collections), "alias_name": alias})

    choices = [[create(values.pick(ALIASES))]]
    if aliases:
        old = values.pick(aliases)
        new = values.pick([alias for alias in ALIASES if alias != old])
        delete = models.DeleteAliasOperation(delete_alias={"alias_name": old})
        rename = models.RenameAliasOperation(
            rename_alias={"old_alias_name": old, "new_alias_name": new})
        choices += [[delete], [delete, create(old)], [rename], [rename, create(old)]]
    return "update_collection_aliases", {"change_aliases_operations": values.pick(choices)}


def next_call(values, model, collections):
    """A call that is valid in the model's present state. It may name a collection by an alias."""
    aliases = sorted(each.alias_name for each in model.get_aliases().aliases)
    if values.chance(0.07):
        change = change_aliases(values, collections, aliases)
        return values.pick([
            change, change, change, ("get_aliases", {}),
            ("get_collection_aliases", {"collection_name": values.pick(collections)})])
    target = values.pick(collections + aliases)
    present = {
        point.id: point.vector if isinstance(point.vector, dict) else [""]
        for point in model.scroll(target, limit=100, with_payload=False, with_vectors=True)[0]}
    name, arguments = values.dice.choices([
        lambda: read(values, present), lambda: write(values, list(present)),
        lambda: batch(values, list(present)), lambda: change_settings(values),
    ], weights=[60 if present else 10, 28, 7, 5])[0]()
    return name, {"collection_name": target, **arguments}
