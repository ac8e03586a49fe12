"""Compares the answers of nodes with those of Qdrant's model."""

import math

from qdrant_client import models


def plain(value):
    """An answer as lists and dicts, without the numbers that a server gives to its writes."""
    if isinstance(value, models.UpdateResult):
        return value.status
    if isinstance(value, models.CollectionsAliasesResponse):
        return {"aliases": sorted([a.alias_name, a.collection_name] for a in value.aliases)}
    if hasattr(value, "model_dump"):
        return value.model_dump()
    return [plain(item) for item in value] if isinstance(value, list | tuple) else value


def is_same(ours, theirs):
    if isinstance(ours, dict) and isinstance(theirs, dict):
        return ours.keys() == theirs.keys() and all(is_same(ours[key], theirs[key]) for key in ours)
    if isinstance(ours, list) and isinstance(theirs, list):
        return len(ours) == len(theirs) and all(map(is_same, ours, theirs))
    if isinstance(ours, float) and isinstance(theirs, float):
        return math.isclose(ours, theirs, rel_tol=1e-6, abs_tol=1e-5)
    return type(ours) is type(theirs) and ours == theirs


def is_same_but_for_ties(ours, theirs, ranking):
    """Whether two pages of points differ only in how they break ties.

    `ranking` is the model's answer without a limit. A tie may reach beyond the page, so our page
    may have points that the model's page lacks.
    """
    def ranks(page):
        return [[point.get("score"), point["order_value"]] for point in page]

    # A point is listed once for each of its values of an `order_by` key.
    entries = {(point["id"], point["order_value"]) for point in ours}
    return (
        len(entries) == len(ours) and is_same(ranks(ours), ranks(theirs))
        and all(any(is_same(point, other) for other in ranking) for point in ours))
