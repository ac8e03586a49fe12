// Plans and migrations, and the sections that services add.

/** How many names of a service are shown at once. Each costs a request at every refresh. */
const SERVICE_PAGE_SIZE = 10;
const SERVICE_PAUSE_MS = 5000;

// Plans and migrations

const MIGRATION_PHASES = ["planned", "dual_write", "streaming", "catching_up", "committing",
  "cleanup"];
const MEMBER_PHASES = ["staging", "joint", "final"];
const PLAN_STATUS = { running: "busy", done: "healthy", failed: "critical" };

const plans = new Feed(() => get("v1/plans"), () => {
  if (!overview.data) return null;
  return plans.data?.some((plan) => plan.state === "running") ? 2000 : SERVICE_PAUSE_MS;
});

const migrations = new Feed(() => get("v1/cluster/migrations"), () => {
  if (!overview.data?.has_directory) return null;
  return migrations.data?.length > 0 ? 2000 : SERVICE_PAUSE_MS;
});

const planPager = new Pager(5, () => drawPlans());
const migrationPager = new Pager(5, () => drawPlans());

function drawPlans() {
  const [list, moves] = [plans.data ?? [], migrations.data ?? []];
  const running = list.filter((plan) => plan.state === "running").length;
  const summary = [running > 0 && `${count(running)} running`,
    moves.length > 0 && plural(moves.length, "migration")].filter(Boolean).join(" · ");
  const problem = plans.problem("Plans") ?? (migrations.error && migrations.problem("Migrations"));
  render(byId("plans"),
    heading("Plans and migrations", summary),
    problem,
    moves.length > 0 && h("div", { key: "migrations" },
      table("Migrations", ["Migration", "Nodes", "Phase", "Progress", numberColumn("Rate"),
        actionsColumn()], migrationPager.slice(moves).map(migrationRow)),
      migrationPager.controls(moves.length)),
    list.length > 0 && h("div", { key: "plans" },
      table("Plans", ["Plan", "State", "Phase", "Progress", "Time", actionsColumn()],
        planPager.slice(list).map(planRow)),
      planPager.controls(list.length)),
    !problem && list.length + moves.length === 0 && empty("Nothing is under way."));
}

function planRow(plan) {
  const isRunning = plan.state === "running";
  const note = plan.error ?? (plan.waits_for && `Waits for: ${plan.waits_for}`);
  return h("tr", { key: plan.id },
    h("td.wraps", null, h("b", null, capitalized(words(plan.kind))), " ",
      plan.group != null && groupLink(plan.group), plan.keyspace, " ", muted(`#${plan.id}`), note && detail(note)),
    cell(badge(PLAN_STATUS[plan.state], plan.state)),
    cell(isRunning ? phase(plan.step) : muted(NONE)),
    cell(isRunning ? progress(plan) : muted(plan.percent == null ? NONE : `${plan.percent} %`)),
    cell(planTime(plan)),
    actionsCell(isRunning && cancelPlanButton(plan)));
}

function planTime({ begun_unix_ms: begun, ended_unix_ms: ended }) {
  if (ended != null) {
    return [`${duration(nodeNow() - ended)} ago`,
      begun != null && muted(` · took ${duration(ended - begun)}`)];
  }
  return begun == null ? muted(NONE) : `for ${duration(nodeNow() - begun)}`;
}

function migrationRow(move) {
  return h("tr", { key: `${move.id} ${move.group} ${move.to}` },
    cell(groupLink(move.group), " ", muted(words(move.kind ?? ""))),
    cell([move.from != null && `from ${move.from}`, move.to != null && `to ${move.to}`]
      .filter(Boolean).join(" ")),
    cell(phase(move.phase)), cell(progress(move)),
    numberCell(move.rate_bytes_s == null ? NONE : `${bytes(move.rate_bytes_s)}/s`),
    actionsCell(cancelMigrationButton(move)));
}

function phase(name) {
  const phases = [MIGRATION_PHASES, MEMBER_PHASES].find((list) => list.includes(name));
  const reached = phases?.indexOf(name);
  return [
    phases && h("span.steps", { role: "img", "aria-label": `${reached + 1} of ${phases.length}` },
      phases.map((step, index) => h("i", { title: words(step), class: index <= reached && "on" }))),
    capitalized(words(name ?? NONE)),
  ];
}

function progress({ percent, bytes_moved: moved, bytes_total: total }) {
  if (percent == null) return muted(NONE);
  return [`${count(percent)} %`, total > 0 && muted(` · ${bytes(moved)} of ${bytes(total)}`),
    meter(percent / 100)];
}

// Services

/** A service's section: a list of names, with the details of those on one page. */
class Service {
  static all = [];

  constructor(options) {
    Object.assign(this, options, { search: "" });
    this.pager = new Pager(SERVICE_PAGE_SIZE, () => this.reload());
    this.feed = new Feed(() => this.load(), () => (this.isInUse ? SERVICE_PAUSE_MS : null));
    this.section = Object.assign(document.createElement("section"),
      { id: this.title.toLowerCase(), className: "card" });
    this.section.setAttribute("aria-label", this.title);
    byId("main").append(this.section);
    Service.all.push(this);
  }

  /** The first request to a service creates its keyspace, which looking at the page must not. */
  get isInUse() {
    return findKeyspace(this.keyspace) != null && this.feed.error?.status !== 404;
  }

  matches(names) {
    return names.filter((name) => name.toLowerCase().includes(this.search.toLowerCase()));
  }

  /** Asks one name after the other, so that the browser has connections left for the verdict. */
  async load() {
    const { generation } = this.feed;
    const names = (await this.loadNames()).sort(byName);
    const details = new Map();
    let isAnswering = true;
    for (const name of this.pager.slice(this.matches(names))) {
      if (generation !== this.feed.generation) break;
      try {
        if (isAnswering) details.set(name, { value: await this.loadOne(name) });
        else details.set(name, { error: "Not asked, because the node doesn't answer" });
      } catch (error) {
        details.set(name, { error: `Can't be read: ${error.message}` });
        isAnswering = error.status !== 0;
      }
    }
    return { names, details };
  }

  reload() {
    this.feed.expire();
    this.draw();
  }

  draw() {
    this.section.hidden = !this.isInUse;
    const all = this.feed.data?.names ?? [];
    const names = this.matches(all);
    const filter = (all.length > SERVICE_PAGE_SIZE || this.search !== "") && h("input", {
      type: "search", placeholder: this.placeholder ?? "Name",
      "aria-label": `Filter ${this.title.toLowerCase()}`,
      oninput: (event) => {
        this.search = event.target.value;
        this.reload();
      },
    });
    render(this.section,
      heading(this.title, this.feed.data && count(all.length) + (this.hasMore ? "+" : ""), filter),
      this.feed.problem(this.title),
      names.length > 0
        ? table(this.title, this.columns, this.pager.slice(names).map((name) => this.row(name)))
        : this.feed.data && empty(all.length > 0 ? "No name matches." : "There are none."),
      this.pager.controls(names.length));
  }

  row(name) {
    const { value, error } = this.feed.data.details.get(name) ?? {};
    return [h("tr", { key: name }, h("td.wraps", null, h("b", null, name)),
      value ? this.cells(name, value) : h("td.wraps", { colspan: this.columns.length - 1 },
        error ? badge("degraded", error) : muted("Loading…"))),
    value && this.moreRows?.(name, value)];
  }
}
