// The frame of the page: signing in, the verdict, the nodes, and the loop that refreshes it all.

const TICK_MS = 500;
const STALE_AFTER_MS = 7000;
const FIRST_FINDINGS = 4;
const FIRST_EVENTS = 8;
const CERTIFICATE_WARNING_MS = 30 * 86400000;
const HEADLINES = {
  degraded: "The cluster serves, but needs attention.",
  critical: "The cluster can't serve some requests.",
};
const ICON_COLOURS = { healthy: "#1a7f4b", degraded: "#b26a00", critical: "#c62f3b" };

let showsAllFindings = false;
let showsAllEvents = false;

// Signing in

function signOut(reason) {
  session.keep(null);
  session.isSignedOut = true;
  Feed.all.forEach((feed) => feed.clear());
  byId("dialog").close();
  render(byId("notice"));
  render(byId("sign-in-error"), reason);
  draw();
  byId("token").focus();
}

function tokenProblem({ status, message }) {
  if (status === 401) return "This token is unknown, revoked or expired.";
  if (status === 403) return `This token may not look at the cluster: ${message}`;
  return `The token can't be checked: ${message}`;
}

async function signIn(event) {
  event.preventDefault();
  const token = byId("token").value.trim();
  try {
    // A header can't carry other characters.
    if (!/^[ -~]+$/.test(token)) throw new RequestError(401, "");
    await request("GET", "v1/overview", { token });
  } catch (error) {
    return render(byId("sign-in-error"), tokenProblem(error));
  }
  byId("token").value = "";
  session.keep(token);
  session.isSignedOut = false;
  pollFeeds();
}

// The frame

function drawFrame() {
  const { data } = overview;
  const isStale = data != null && (overview.error != null || overview.ageMs > STALE_AFTER_MS);
  document.body.classList.toggle("stale", isStale);
  render(byId("cluster"), data?.cluster_id);
  render(byId("links"), data &&
    ["Nodes", "Events", "Groups", "Plans", "Slow", "Feeds",
      ...Service.all.map(({ title }) => title)]
    .filter((title) => !byId(title.toLowerCase()).hidden)
    .map((title) => h("a", { key: title, href: `#${title.toLowerCase()}` }, title)));
  render(byId("session"),
    data && muted(`${isStale ? "Stale" : "Live"}, through node ${data.local_id}`),
    session.token != null && button("Sign out", () => signOut(null)));
  render(byId("stale"), (isStale || overview.error) && staleBanner());
  showInTab(isStale ? "stale" : data?.verdict.status);
}

function staleBanner() {
  const { data, error } = overview;
  const cause = error ? `${capitalized(error.message)}. Trying again.` : "Refreshing.";
  const others = (data?.nodes ?? [])
    .filter((node) => node.id !== data.local_id && node.state === "alive" && node.http);
  const links = others.slice(0, 4).map((node, index) => [index > 0 && ", ",
    h("a", { href: `${location.protocol}//${node.http}/` }, `node ${node.id}`)]);
  return h("p", null, icon("degraded"), h("span", null,
    h("b", null, data ? `Stale: this is the cluster as of ${clock(overview.loadedAt)}. `
      : "The cluster can't be shown. "),
    cause, error && links.length > 0 && [" Or look through ", links, "."]));
}

/** Puts the status into the tab's title and icon. */
function showInTab(status) {
  const title = [status && capitalized(status), overview.data?.cluster_id, "Kraft"]
    .filter(Boolean).join(" · ");
  if (document.title === title) return;
  document.title = title;
  const [outline, sign] = SHAPES[status] ?? SHAPES.neutral;
  byId("favicon").href = "data:image/svg+xml," + encodeURIComponent(
    `<svg xmlns="${SVG}" viewBox="0 0 16 16">` +
    `<path d="${outline}" fill="${ICON_COLOURS[status] ?? "#667085"}"/>` +
    `<path d="${sign}" fill="none" stroke="#fff" stroke-width="1.6" stroke-linecap="round"/>` +
    "</svg>");
}

// The verdict

function drawVerdict() {
  const { status, summary, findings } = overview.data.verdict;
  const toggle = () => {
    showsAllFindings = !showsAllFindings;
    drawVerdict();
  };
  const warns = status === "healthy" && findings?.length > 0;
  const look = warns ? "degraded" : status;
  // The summary of a fault repeats the first finding, which follows at once.
  const headline = status === "healthy" ? summary : HEADLINES[status] ?? summary;
  render(byId("verdict"), h("div.card.verdict", { class: look },
    h("div.sentence", { role: "status" }, icon(look),
      h("div", null, h("p.status", null, warns ? "Healthy, with warnings" : capitalized(status)),
        h("h1", null, headline))),
    findingList(showsAllFindings ? findings : findings?.slice(0, FIRST_FINDINGS),
      { linksGroups: true }),
    findings?.length > FIRST_FINDINGS && button(
      showsAllFindings ? "Show fewer findings" : `Show all ${findings.length} findings`, toggle,
      { class: "link more", "aria-expanded": String(showsAllFindings) })));
}

// The nodes

const hasLeft = (node) => node.state === "left" || node.mode === "left";

function drawNodes() {
  const { nodes } = overview.data;
  const members = nodes.filter((node) => !hasLeft(node));
  const alive = members.filter((node) => node.state === "alive").length;
  render(byId("nodes"),
    heading("Nodes", `${alive} of ${members.length} alive`, rebalanceButton()),
    table("Nodes", ["Node", "State", "Datacenter", "Version", numberColumn("Leaders"),
      numberColumn("Replicas"), "Memory", "Disk", "Certificate", actionsColumn()],
    [...members, ...nodes.filter(hasLeft)].map(nodeRow)),
    alive > 1 || overview.data.links?.length > 0 ? links(overview.data.links ?? []) : null);
}

/** The links between living nodes. The server lists only those that are cut or slow. */
function links(bad) {
  if (bad.length === 0) return empty("All links between living nodes are up.");
  return table("Links", ["Link", "State", numberColumn("Round trip")], bad.map((link) =>
    h("tr", { key: link.nodes.join() }, cell(`Nodes ${link.nodes.join(" and ")}`),
      cell(badge("degraded", link.state)),
      numberCell(link.round_trip_ms == null ? NONE : `over ${latency(link.round_trip_ms)}`))));
}

// Recent events

/** One fault brings many plans, refusals and changes of leader, which must not hide it. Events of
 * the same rank stay in their order, the newest first. */
function causesFirst(events) {
  const seen = new Set();
  const [causes, effects, routine] = [[], [], []];
  for (const event of events) {
    const { kind, text } = event;
    const pattern = text.replace(/\d+/g, "");
    if (kind === "leaders" && pattern.includes("it leads")) routine.push(event);
    else if (kind === "leaders" || kind === "node") causes.push(event);
    else (kind === "plan" || seen.has(pattern) ? effects : causes).push(event);
    seen.add(pattern);
  }
  return [...causes, ...effects, ...routine];
}

/** Each start of a node or of a keyspace brings these, so they are shown only on request. */
const isNoise = ({ text }) => /^it has started$|has started here$|tracks its keys/.test(text);

function drawEvents() {
  const all = overview.data.events ?? [];
  const notable = causesFirst(all.filter((event) => !isNoise(event)));
  const events = [...notable, ...all.filter(isNoise)];
  const first = notable.slice(0, FIRST_EVENTS);
  const backup = events.find((event) => event.kind === "backup");
  const toggle = () => {
    showsAllEvents = !showsAllEvents;
    drawEvents();
  };
  render(byId("events"),
    heading("Events", backup ? `last backup ${duration(nodeNow() - backup.unix_ms)} ago`
      : "no backup since the nodes started"),
    showsAllEvents || first.length > 0
      ? table("Events", ["Time", "Node", "Event, causes first"],
        (showsAllEvents ? events : first).map(eventRow))
      : empty("Nothing notable has happened."),
    events.length > first.length && button(
      showsAllEvents ? "Show fewer events" : `Show all ${events.length} events`, toggle,
      { class: "link more", "aria-expanded": String(showsAllEvents) }));
}

function eventRow({ unix_ms: time, node, text, trouble }) {
  return h("tr", { key: `${time} ${node} ${text}` },
    cell(clock(time), detail(`${duration(nodeNow() - time)} ago`)), cell(`Node ${node}`),
    h("td.wraps", null, badge(trouble ? "degraded" : "neutral", text)));
}

function nodeRow(node) {
  const name = cell(h("b", null, `Node ${node.id}`), detail(node.http ?? node.addr));
  if (hasLeft(node)) {
    return h("tr", { key: node.id }, name, h("td", { colspan: 9 }, badge("neutral", "left")));
  }
  return h("tr", { key: node.id }, name,
    cell(nodeState(node)), cell(node.datacenter ?? NONE), cell(node.version ?? NONE),
    numberCell(count(node.leads)), numberCell(count(node.replicas)),
    cell(memoryUse(node)), cell(diskUse(node)), cell(certificate(node)),
    actionsCell(nodeActions(node)));
}

function nodeState({ state, mode, status, last_seen_unix_ms: seen }) {
  const modeText = { maintenance: "in maintenance", leaving: "draining" }[mode];
  if (state !== "alive") {
    const silence = seen == null ? "never seen" : `seen ${duration(nodeNow() - seen)} ago`;
    return [badge(state === "dead" ? "critical" : "degraded", state),
      detail([modeText, silence].filter(Boolean).join(", "))];
  }
  if (severity(status) > 0) return [badge(status), detail(modeText ?? "alive")];
  return modeText ? badge("busy", modeText) : badge("healthy", "alive");
}

function memoryUse(node) {
  const { memory_bytes: used, memory_limit_bytes: limit, data_limit_bytes: dataLimit } = node;
  if (used == null || !limit) return bytes(used);
  const share = dataLimit ? node.data_bytes / dataLimit : 0;
  return [bytes(used), muted(` of ${bytes(limit)}`), meter(Math.max(share, used / limit)),
    dataLimit != null &&
      detail(`${bytes(node.data_bytes)} of data; writes stop at ${bytes(dataLimit)}`)];
}

function diskUse({ disk, disk_free_bytes: free, disk_size_bytes: size }) {
  return [
    disk != null && disk !== "sound"
      && h("div", null, badge(disk === "slow" ? "degraded" : "critical", disk)),
    bytes(free), free != null && muted(" free"), free != null && size > 0 && meter(1 - free / size),
  ];
}

function certificate({ certificate_expiry_unix_ms: expiry }) {
  if (expiry == null) return NONE;
  const leftMs = expiry - nodeNow();
  const text = `${duration(leftMs)} left`;
  return [
    leftMs <= 0 ? badge("critical", "expired")
      : leftMs < CERTIFICATE_WARNING_MS ? badge("degraded", text) : text,
    detail(new Date(expiry).toISOString().slice(0, 10)),
  ];
}

// The loop

function draw() {
  byId("sign-in").hidden = !session.isSignedOut;
  byId("main").hidden = !overview.data;
  if (overview.data) {
    drawVerdict();
    drawPlots();
    drawNodes();
    drawEvents();
    drawGroups();
    drawPlans();
    drawSlowRequests();
    drawFeeds();
    Service.all.forEach((service) => service.draw());
  }
  drawFrame();
}

function pollFeeds() {
  if (document.hidden || session.isSignedOut) return;
  Feed.all.forEach(async (feed) => {
    if (!await feed.poll()) return;
    if (feed === overview && [401, 403].includes(feed.error?.status)) {
      return signOut(session.token == null ? null : tokenProblem(feed.error));
    }
    draw();
    // Other feeds may have waited for this one.
    pollFeeds();
  });
}

function tick() {
  if (document.hidden) {
    // The title of a hidden tab must not go on saying "Healthy".
    if (overview.data) showInTab("paused");
    return;
  }
  drawFrame();
  pollFeeds();
}

function focusSearch(event) {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || !overview.data) return;
  if (event.target.closest("input, select, dialog")) return;
  event.preventDefault();
  byId("search").focus();
}

session.restore();
byId("sign-in").onsubmit = signIn;
document.addEventListener("keydown", focusSearch);
document.addEventListener("visibilitychange", tick);
window.addEventListener("resize", () => overview.data && drawGroups());
setInterval(tick, TICK_MS);
tick();
