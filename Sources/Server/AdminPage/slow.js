// The slowest recent requests of all nodes.

const slowRequests = new Feed(() => get("v1/cluster/slow"),
  () => (overview.data ? SERVICE_PAUSE_MS : null));
const slowPager = new Pager(5, () => drawSlowRequests());

function drawSlowRequests() {
  const { requests: list = [], silent_nodes: silent = [] } = slowRequests.data ?? {};
  const problem = slowRequests.problem("Slow requests");
  render(byId("slow"),
    heading("Slow requests",
      silent.length > 0 ? `without node ${silent.join(", ")}` : "the slowest first"),
    problem,
    list.length > 0 && table("Slow requests",
      ["Time", "Node", "Request", "Group", numberColumn("Took"), "Where the time went"],
      slowPager.slice(list).map(slowRow)),
    slowPager.controls(list.length),
    !problem && list.length === 0 && empty("No slow request is known."));
}

function slowRow(item) {
  const phases = item.phases.filter(({ ms }) => ms >= item.duration_ms / 100).map(({ name, ms }) =>
    `${name}${name === "remote" && item.remote_node ? ` (node ${item.remote_node})` : ""} `
    + latency(ms));
  const notes = [item.outcome !== "ok" && words(item.outcome),
    item.attempts > 1 && plural(item.attempts, "attempt")].filter(Boolean).join(", ");
  return h("tr", { key: `${item.node} ${item.id}` },
    cell(clock(item.unix_ms)), cell(`Node ${item.node}`),
    cell(item.request ?? item.operation, notes && detail(notes)),
    cell(item.group == null ? NONE : groupLink(item.group)), numberCell(latency(item.duration_ms)),
    h("td.wraps", null, phases.join(", "), item.trace_id != null && detail(item.trace_id)));
}
