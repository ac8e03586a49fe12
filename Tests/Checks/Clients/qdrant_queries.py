"""Random queries: by vector or id, ordered by a key, and trees of prefetches."""

from qdrant_client import models
from qdrant_values import DATES

# More than a collection has points.
ALL = 50


def may_tie(query):
    """Whether the model leaves the order of some results open."""
    if isinstance(query, models.RrfQuery):
        return query.rrf.weights is None
    if isinstance(query, models.DbsfQuery):
        return query.dbsf.weights is None
    return isinstance(query, models.FusionQuery | models.OrderByQuery | models.OrderBy | str)


class Queries:
    """Only the last stage of a query may have ties that matter. A tie in a prefetch would change
    the candidates or the ranks of the next stage, and no answer could be called wrong.

    A stage is a dict of the arguments that `Prefetch` and `query_points` share.
    """

    def __init__(self, values, present):
        """`present` has the names of each point's vectors, by its id."""
        self.values, self.present, self.pick = values, present, values.pick

    def nearest(self):
        using = self.pick(self.values.names)
        sources = [each for each, names in self.present.items() if using in names]
        is_by_id = sources and self.values.chance(0.3)
        query = self.pick(sources) if is_by_id else self.values.vector(using)
        return {"query": models.NearestQuery(nearest=query), "using": using or None}

    def diverse(self, stage):
        """Adds `mmr` to some stages that search for a dense vector."""
        distance = self.values.distances.get(stage["using"] or "")
        if distance and self.values.chance(0.3):
            # With Manhattan and the default of 0.5, all points beyond the query tie.
            diversities = [0.2, 0.9] if distance == "Manhattan" else [None, 0.2, 0.9]
            stage["query"].mmr = models.Mmr(
                diversity=self.pick(diversities), candidates_limit=self.pick([None, 20]))
        return stage

    def order(self, keys=("rank", "f", "when")):
        key = self.pick(keys)
        start = {"rank": self.values.rank(), "f": 0.5, "when": self.pick(DATES)}[key]
        return models.OrderBy(
            key=key, direction=self.pick([None, "asc", "desc"]),
            start_from=self.pick([None, start]))

    def fusion(self, depth=0, allows_ties=True):
        count = self.pick([1, 2, 2, 2, 3])
        weights = [self.values.dice.uniform(0.2, 3) for _ in range(count)]
        k = self.pick([None, 1, 60])
        queries = [
            models.RrfQuery(rrf=models.Rrf(k=k, weights=weights)),
            models.DbsfQuery(dbsf=models.Dbsf(weights=weights))]
        if allows_ties:
            queries += [
                models.FusionQuery(fusion="rrf"), models.FusionQuery(fusion="dbsf"),
                models.RrfQuery(rrf=models.Rrf(k=k))]
        query = self.pick(queries)
        is_rrf = isinstance(query, models.RrfQuery) or getattr(query, "fusion", None) == "rrf"
        needs = "order" if is_rrf else "scores"
        return {"query": query, "prefetch": [self.prefetch(depth, needs) for _ in range(count)]}

    def rescoring(self, depth=0):
        prefetches = [self.prefetch(depth, "members") for _ in range(self.pick([1, 1, 2]))]
        return {**self.nearest(), "prefetch": self.pick([prefetches, prefetches[0]])}

    def prefetch(self, depth, needs):
        """`needs` is what the next stage uses of it: its "members", "order" or "scores"."""
        limit = self.pick([None, 1, 4, 15, ALL])
        kinds = [self.nearest] * 4
        if depth < 2:
            allows_ties = needs == "members" and limit == ALL
            kinds += [
                lambda: self.fusion(depth + 1, allows_ties), lambda: self.rescoring(depth + 1)]
        stage = {**self.pick(kinds)(), "score_threshold": self.threshold(0.15)}
        if needs != "scores" and self.values.chance(0.15):
            stage = {"query": self.pick([None, models.OrderByQuery(order_by=self.order(["rank"]))])}
        # The model joins the `should` lists of two levels into one, while we require both.
        own = self.values.filter(0.3)
        return models.Prefetch(**stage, limit=limit, filter=own and models.Filter(must=[own]))

    def threshold(self, probability=0.3):
        # No sum of a few reciprocal ranks is one of these.
        return self.pick([0.3137, 3.0137]) if self.values.chance(probability) else None

    def page(self):
        return {"limit": self.pick([1, 5, ALL]), "offset": self.pick([0, 0, 3])}

    def without_ties(self):
        return self.pick([
            self.nearest, self.nearest, self.rescoring, lambda: self.fusion(allows_ties=False)])()

    def scored(self):
        stage = self.pick([
            lambda: self.diverse(self.nearest()), lambda: self.diverse(self.nearest()),
            lambda: self.diverse(self.rescoring()), self.fusion, self.fusion])()
        return {**stage, **self.page(), "score_threshold": self.threshold()}

    def ordered(self):
        order = self.pick([self.order(), self.order(), "rank"])
        return {
            "query": models.OrderByQuery(order_by=order), **self.page(),
            "prefetch": self.prefetch(0, "members") if self.values.chance(0.3) else None}

    def request(self):
        """One query of a batch."""
        stage = self.pick([self.without_ties, lambda: self.diverse(self.nearest())])()
        return models.QueryRequest(
            **stage, **self.page(), score_threshold=self.threshold(),
            filter=self.values.filter(0.7))
