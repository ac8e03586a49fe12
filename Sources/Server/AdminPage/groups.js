// Groups: the map over nodes, the list, the search, and one group with its explanation.
//
// The map has a row for each node and a bounded number of columns. If there are more groups than
// columns, a column stands for a run of groups, and choosing it zooms in.

const MAP_COLUMN_PX = 20;
const MAP_LABELS_PX = 130;
const MOST_MAP_COLUMNS = 64;
const LEAST_MAP_COLUMNS = 8;
/** The least pause between two loads of all groups, even if their counts keep changing. */
const LEAST_GROUPS_PAUSE_MS = 2000;
/** The width that a keyspace gets for its name, if there is room for all names. */
const MAP_NAME_PX = 62;
const NO_KEYSPACE = "no keyspace";

const byName = new Intl.Collator("en", { numeric: true }).compare;

/** The orders of the list. Ties keep the order of the names. */
const GROUP_ORDERS = {
  Status: (group) => severity(group.status),
  Keys: (group) => group.keys ?? 0,
  Size: (group) => group.bytes ?? 0,
  "Writes/s": (group) => group.writes_per_s ?? 0,
};

const groupView = {
  search: "",
  keyspace: "",
  onlyTroubled: false,
  order: "Status",
  /** The names of the groups in each column that was zoomed into, the innermost last. */
  zooms: [],
  /** The column of the map that Tab reaches. */
  column: 0,
  /** What the panel explains: `{name}`, `{key, keyspace}` or null. */
  subject: null,
  pager: new Pager(8, () => drawGroups()),
};

const groupCounts = () => JSON.stringify(overview.data?.groups);

const allGroups = new Feed(async () => {
  const counts = groupCounts();
  const answer = await get("v1/overview/groups");
  const keyspaces = answer.keyspaces.map(({ name, groups }) => ({
    name: name ?? NO_KEYSPACE,
    isNamed: name != null,
    groups: groups.map((group) => ({ ...group, keyspace: name ?? NO_KEYSPACE }))
      .sort((a, b) => byName(a.name, b.name)),
  }));
  // Users' keyspaces come before Kraft's own.
  const rank = ({ name, isNamed }) => (isNamed ? Number(name.startsWith("kraft")) : 2);
  keyspaces.sort((a, b) => rank(a) - rank(b) || byName(a.name, b.name));
  const groups = keyspaces.flatMap((keyspace) => keyspace.groups);
  return { counts, keyspaces, groups, unixMs: answer.unix_ms, refreshMs: answer.refresh_ms };
}, () => {
  if (!overview.data) return null;
  const isCurrent = allGroups.data?.counts === groupCounts();
  return Math.max(LEAST_GROUPS_PAUSE_MS, isCurrent ? allGroups.data.refreshMs : 0);
});

const explanation = new Feed(() => {
  const { name, key, keyspace } = groupView.subject;
  if (name != null) return get(path`v1/groups/${name}/explain`);
  return get(path`v1/cluster/explain?key=${key}` + (keyspace ? path`&keyspace=${keyspace}` : ""));
}, () => (groupView.subject ? 2000 : null));

const findKeyspace = (name) => allGroups.data?.keyspaces.find((space) => space.name === name);

function explain(subject) {
  groupView.subject = subject;
  explanation.clear();
  drawGroups();
  if (!subject) return byId("search").focus({ preventScroll: true });
  byId("group").focus({ preventScroll: true });
  byId("group").scrollIntoView({ block: "nearest" });
  pollFeeds();
}

function groupLink(name, text = name) {
  return button(text, () => explain({ name }), { class: "link" });
}

function filterGroups(change) {
  Object.assign(groupView, { zooms: [], column: 0 }, change);
  groupView.pager.page = 0;
  drawGroups();
}

function shownGroups() {
  const { keyspace, onlyTroubled, zooms } = groupView;
  const search = groupView.search.trim().toLowerCase();
  return allGroups.data.groups.filter((group) => (!keyspace || group.keyspace === keyspace)
    && (!onlyTroubled || group.status !== "healthy")
    && (zooms.at(-1)?.has(group.name) ?? true)
    && group.name.toLowerCase().includes(search));
}

function drawGroups() {
  if (!findKeyspace(groupView.keyspace)) groupView.keyspace = "";
  const groups = allGroups.data ? shownGroups() : [];
  render(byId("groups"),
    heading("Groups", groupSummary(), groupFilters()),
    allGroups.problem("The groups"),
    groups.length > 0 && groupMap(groups),
    h("div.split", { key: "split" },
      allGroups.data && h("div", { key: "list" },
        groups.length > 0 ? groupList(groups) : empty(groupView.search
          ? "No group has this in its name. Press Enter to look it up as a key."
          : "There are no such groups.")),
      groupView.subject && groupPanel()));
}

function groupSummary() {
  const { total, degraded, critical } = overview.data.groups;
  const ageMs = allGroups.data ? nodeNow() - allGroups.data.unixMs : 0;
  return [
    `${count(total)} in all`, critical > 0 && `${count(critical)} critical`,
    degraded > 0 && `${count(degraded)} degraded`,
    ageMs > 10000 && `map from ${duration(ageMs)} ago`,
  ].filter(Boolean).join(" · ");
}

function groupFilters() {
  const keyspaces = allGroups.data?.keyspaces ?? [];
  const findKey = () => {
    if (!groupView.search) return byId("search").focus();
    const keyspace = findKeyspace(groupView.keyspace)?.isNamed ? groupView.keyspace : null;
    explain({ key: groupView.search, keyspace });
  };
  const submit = (event) => {
    event.preventDefault();
    const name = groupView.search.trim();
    if (allGroups.data?.groups.some((group) => group.name === name)) explain({ name });
    else findKey();
  };
  return [
    h("label.check", null, h("input", {
      type: "checkbox", onchange: (event) => filterGroups({ onlyTroubled: event.target.checked }),
    }), "Only with trouble"),
    h("select", {
      "aria-label": "Keyspace", onchange: (event) => filterGroups({ keyspace: event.target.value }),
    }, h("option", { value: "" }, "All keyspaces"),
    keyspaces.map(({ name }) => h("option", { key: name, value: name }, name))),
    h("form", { role: "search", onsubmit: submit },
      h("input", {
        id: "search", type: "search", placeholder: "Group name or key", spellcheck: "false",
        autocomplete: "off", "aria-label": "Group name or key", "aria-keyshortcuts": "/",
        oninput: (event) => filterGroups({ search: event.target.value }),
      }),
      button("Find key", findKey)),
  ];
}

// The map

/** Cuts items into runs of neighbours that have the same value. */
function runsOf(items, value) {
  const runs = [];
  items.forEach((item, index) => {
    if (index === 0 || value(item) !== value(items[index - 1])) runs.push([]);
    runs.at(-1).push(item);
  });
  return runs;
}

/** Deals the groups out to at most `most` columns. Keyspaces share one only if there are many. */
function mapColumns(groups, most) {
  let runs = runsOf(groups, (group) => group.keyspace);
  if (runs.length > most / 2) runs = [groups];
  const size = groups.length <= most ? 1 : Math.ceil(groups.length / (most - runs.length + 1));
  return runs.flatMap((run) => Array.from({ length: Math.ceil(run.length / size) },
    (_, index) => mapColumn(run.slice(index * size, (index + 1) * size))));
}

function mapColumn(groups) {
  const [leads, holds] = [new Map(), new Map()];
  const add = (counts, node) => counts.set(node, (counts.get(node) ?? 0) + 1);
  for (const group of groups) {
    add(leads, group.leader);
    group.replicas?.forEach((node) => add(holds, node));
  }
  const troubled = groups.filter((group) => group.status !== "healthy");
  const worst = troubled.find((group) => group.status === "critical") ?? troubled[0];
  return {
    groups, leads, holds, troubled,
    status: worst?.status ?? "healthy",
    keyspace: groups[0].keyspace === groups.at(-1).keyspace ? groups[0].keyspace : "several",
    bytes: groups.some((group) => group.bytes != null) ? sum(groups, (group) => group.bytes) : null,
    writes: sum(groups, (group) => group.writes_per_s),
  };
}

function groupMap(groups) {
  const widthPx = byId("groups").clientWidth - MAP_LABELS_PX;
  const namesPx = runsOf(groups, (group) => group.keyspace).length * MAP_NAME_PX;
  const hasRoomForNames = namesPx < widthPx / 2;
  const room = Math.floor((widthPx - (hasRoomForNames ? namesPx : 0)) / MAP_COLUMN_PX);
  const columns = mapColumns(groups, Math.max(LEAST_MAP_COLUMNS, Math.min(MOST_MAP_COLUMNS, room)));
  const nodes = overview.data.nodes.filter((node) => !hasLeft(node));
  const most = (value) => Math.max(...columns.map(value));
  const scale = {
    bytes: most((column) => column.bytes), writes: most((column) => column.writes),
    groups: most((column) => column.groups.length),
  };
  groupView.column = Math.min(groupView.column, columns.length - 1);
  let index = 0;
  return h("div.map", { key: "map" },
    h("div.matrix", {
      role: "toolbar", "aria-label": "Map of groups over nodes", onkeydown: moveInMap,
      css: { "--name": `${hasRoomForNames ? MAP_NAME_PX : 0}px` },
    },
    h("div.labels", { "aria-hidden": "true" }, h("span"), h("span", null, "Status"),
      nodes.map((node) => h("span", null, `Node ${node.id}`,
        node.state !== "alive" && icon("critical"))),
      h("span.tall", null, "Size"), h("span.tall", null, "Writes")),
    runsOf(columns, (column) => column.keyspace).map((band) => h("div.band",
      { css: { "--columns": band.length } },
      h("span.name", { title: band[0].keyspace }, shortName(band[0].keyspace)),
      h("div.columns", null, band.map((column) => columnButton(column, index++, nodes, scale)))))),
    mapLegend(groups, scale));
}

const shortName = (name) => (name === NO_KEYSPACE ? "others" : name.replace(/^kraft-/, ""));

function columnButton(column, index, nodes, scale) {
  const { groups } = column;
  const isOne = groups.length === 1;
  const label = [
    isOne ? `${groups[0].name}: ${column.status}` : `${groups[0].name} to ${groups.at(-1).name}: ` +
      `${plural(groups.length, "group")}, ${count(column.troubled.length)} with trouble`,
    isOne && (groups[0].leader == null ? "no leader" : `led by node ${groups[0].leader}`),
    bytes(column.bytes), `${rate(column.writes)} writes/s`,
  ].filter(Boolean).join(", ");
  const bar = (value, top) => h("span.tall", null,
    h("i.amount", { css: { height: `${top > 0 ? Math.round((value / top) * 100) : 0}%` } }));
  const choose = () => {
    groupView.column = index;
    if (isOne) return explain({ name: groups[0].name });
    zoomMap([...groupView.zooms, new Set(groups.map((group) => group.name))]);
  };
  const isOpen = groups.some((group) => group.name === explanation.data?.group);
  return h("button.column", {
    type: "button", class: column.status, title: label, "aria-label": label, onclick: choose,
    "aria-current": isOpen && "true", tabindex: index === groupView.column ? 0 : -1,
  },
  h("span", null, column.status === "healthy" ? h("i.fine") : icon(column.status)),
  nodes.map((node) => h("span", null, column.holds.has(node.id) && h("i.replica", {
    class: node.state !== "alive" && "down",
    css: { "--led": `${Math.ceil(((column.leads.get(node.id) ?? 0) / groups.length) * 100)}%` },
  }))),
  bar(column.bytes, scale.bytes), bar(column.writes, scale.writes));
}

function mapLegend(groups, scale) {
  const entry = (mark, text) => h("span", null, mark, text);
  const isOneEach = scale.groups === 1;
  return h("div.legend", null,
    entry(h("i.replica", { css: { "--led": isOneEach ? "100%" : "40%" } }),
      isOneEach ? "leader" : "share that the node leads"),
    entry(h("i.replica"), "follower"), entry(h("i.replica.down"), "unreachable"),
    h("span", null, `Tallest bars: ${bytes(scale.bytes)}, ${rate(scale.writes)} writes/s`),
    h("span.zoom", null,
      !isOneEach && `A column has up to ${count(scale.groups)} groups. Choose one to zoom in.`,
      groupView.zooms.length > 0 && button(`Zoom out from ${plural(groups.length, "group")}`,
        () => zoomMap(groupView.zooms.slice(0, -1)))));
}

const mapButtons = () => [...byId("groups").querySelectorAll(".column")];

function zoomMap(zooms) {
  filterGroups({ zooms });
  mapButtons()[0]?.focus();
}

function moveInMap(event) {
  const [buttons, at] = [mapButtons(), mapButtons().indexOf(event.target)];
  if (event.key === "Escape" && groupView.zooms.length > 0) zoomMap(groupView.zooms.slice(0, -1));
  const to = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: buttons.length - 1 }[event.key];
  if (!buttons[to]) return;
  event.preventDefault();
  groupView.column = to;
  drawGroups();
  mapButtons()[to].focus();
}

// The list

function groupList(groups) {
  const value = GROUP_ORDERS[groupView.order];
  const page = groupView.pager.slice([...groups].sort((a, b) => value(b) - value(a)));
  const sortable = (title, kind) => h("th", {
    scope: "col", class: kind, "aria-sort": groupView.order === title && "descending",
  }, button(title, () => filterGroups({ order: title, zooms: groupView.zooms })));
  const columns = ["Group", sortable("Status"), "Leader", "Replicas",
    ...["Keys", "Size", "Writes/s"].map((title) => sortable(title, "number"))];
  return [
    table("Groups", columns, page.map((group) => h("tr",
      { key: group.name, class: group.name === explanation.data?.group && "open" },
      cell(groupLink(group.name)), cell(badge(group.status)),
      cell(group.leader == null ? muted("none") : `Node ${group.leader}`),
      cell(group.replicas?.join(", ")), numberCell(count(group.keys)),
      numberCell(bytes(group.bytes)), numberCell(rate(group.writes_per_s))))),
    groupView.pager.controls(groups.length),
  ];
}

// One group

function groupPanel() {
  const { subject } = groupView;
  const isMissing = explanation.error?.status === 404;
  const group = isMissing ? null : explanation.data;
  return h("aside", {
    id: "group", key: "panel", tabindex: -1, "aria-label": "One group",
    onkeydown: (event) => event.key === "Escape" && explain(null),
  },
  h("div.heading", { key: "heading" },
    h("h3", null, group?.group ?? subject.name ?? "Key"), group && badge(group.status),
    h("div.controls", null, group?.group != null && groupActions(group),
      button("Close", () => explain(null), { key: "close" }))),
  subject.key != null && group?.group != null
    && h("p", { key: "key" }, "This group owns the key ", h("code", null, subject.key), "."),
  isMissing ? empty(sentence(explanation.error.message)) : explanation.problem("The group"),
  group && [
    group.status === "healthy" && h("p", { key: "summary" }, group.summary),
    findingList(group.findings, { linksGroups: false }),
    table("Replicas",
      ["Replica", "State", numberColumn("Log"), numberColumn("Applied"), numberColumn("Lag")],
      (group.replicas ?? []).map((replica) => replicaRow(replica, group))),
    h("p.muted", { key: "term" },
      `Term ${count(group.term)} · committed up to ${count(group.commit_index)}`),
  ]);
}

function replicaRow(replica, group) {
  const lag = replica.lag_entries;
  return h("tr", { key: replica.node },
    cell(`Node ${replica.node} `, muted(replica.node === group.leader ? "leader" : replica.kind)),
    cell(capitalized(words(replica.state ?? "unknown")),
      replica.holds_up_commit && detail(badge("critical", "holds up the commit"))),
    numberCell(count(replica.match_index)), numberCell(count(replica.applied_index)),
    numberCell(lag > 0 ? `${count(lag)} ${lag === 1 ? "entry" : "entries"}` : count(lag),
      replica.lag_ms > 0 && detail(latency(replica.lag_ms))));
}
