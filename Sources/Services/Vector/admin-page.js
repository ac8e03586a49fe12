// The collections' section of the admin page.
/* global Service, badge, button, byId, bytes, cell, count, filterGroups, findKeyspace, get,
   groupLink, h, icon, numberCell, numberColumn, path, severity, sum */

const MOST_SHARD_LINKS = 4;

new Service({
  title: "Collections",
  keyspace: "kraft-vectors",
  loadNames: async () => (await get("collections")).result.collections.map(({ name }) => name),
  loadOne: async (name) => (await get(path`collections/${name}`)).result,
  columns: ["Collection", "Index", "Vectors", numberColumn("Points"), numberColumn("Size"),
    "Shards"],
  cells: (name, collection) => {
    const shards = findKeyspace(collection.keyspace)?.groups ?? [];
    return [
      cell(collection.status === "green" ? badge("healthy", "ready") : badge("busy", "building")),
      h("td.wraps", null, vectorsText(collection.config.params.vectors)),
      numberCell(count(collection.points_count)),
      numberCell(bytes(sum(shards, (shard) => shard.bytes))),
      h("td.wraps", null, shardLinks(collection.keyspace, shards)),
    ];
  },
});

function vectorsText(vectors) {
  const text = ({ size, distance }) => `${count(size)} dimensions, ${distance}`;
  if (typeof vectors.size === "number") return text(vectors);
  return Object.entries(vectors).map(([name, vector]) => `${name}: ${text(vector)}`).join("; ");
}

function shardLinks(keyspace, shards) {
  const worstFirst = [...shards].sort((a, b) => severity(b.status) - severity(a.status));
  const showAll = () => {
    const select = byId("groups").querySelector("select");
    select.value = keyspace;
    filterGroups({ keyspace });
    select.focus();
  };
  return h("div.shards", null,
    worstFirst.slice(0, MOST_SHARD_LINKS).map((shard) => h("span.badge", { key: shard.name },
      h("span", { role: "img", "aria-label": shard.status }, icon(shard.status)),
      groupLink(shard.name))),
    shards.length > MOST_SHARD_LINKS
      && button(`All ${count(shards.length)}`, showAll, { class: "link" }));
}
