// Describing and updating elements, and the small parts that all sections share.
//
// Sections describe their content with `h`, and `render` changes only what differs. So focus,
// selection and scroll positions survive a refresh. Strings always become text nodes.

const SVG = "http://www.w3.org/2000/svg";
const SVG_TAGS = new Set(["svg", "path"]);
const NONE = "–";

/** The description that each element was last rendered from. */
const rendered = new WeakMap();

const byId = (id) => document.getElementById(id);

/**
 * Describes an element. `selector` is a tag with classes, such as "td.number". Props are
 * attributes, except for `on…` (handlers), `css` (style properties) and `key` (its identity
 * among its siblings). Children that are null or false are left out.
 */
function h(selector, props, ...children) {
  const [tag, ...classes] = selector.split(".");
  const names = [...classes, props?.class].filter(Boolean).join(" ");
  return { tag, props: { ...props, class: names || null }, children };
}

function render(parent, ...children) {
  const wanted = children.flat(Infinity).filter((child) => child != null && child !== false);
  const unused = new Map();
  for (const node of parent.childNodes) {
    const identity = identityOf(rendered.get(node));
    if (!unused.has(identity)) unused.set(identity, []);
    unused.get(identity).push(node);
  }
  const nodes = wanted.map((child) => unused.get(identityOf(child))?.shift() ?? create(child));
  // Removing comes first, because a node that is moved loses the focus.
  for (const rest of unused.values()) rest.forEach((node) => node.remove());
  let next = parent.firstChild;
  nodes.forEach((node, index) => {
    update(node, wanted[index]);
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  });
}

const identityOf = (child) => (child?.tag ? `${child.tag} ${child.props.key ?? ""}` : "");

function create({ tag }) {
  if (!tag) return document.createTextNode("");
  return SVG_TAGS.has(tag) ? document.createElementNS(SVG, tag) : document.createElement(tag);
}

function update(node, child) {
  if (!child.tag) {
    if (node.data !== String(child)) node.data = child;
    return;
  }
  const former = rendered.get(node)?.props ?? {};
  for (const name of Object.keys({ ...former, ...child.props })) {
    const value = child.props[name];
    if (name === "key" || value === former[name]) continue;
    if (name === "css") {
      for (const property of Object.keys({ ...former.css, ...value })) {
        node.style.setProperty(property, value?.[property] ?? "");
      }
    } else if (name.startsWith("on")) node[name] = value ?? null;
    else if (value == null || value === false) node.removeAttribute(name);
    else node.setAttribute(name, value === true ? "" : value);
  }
  rendered.set(node, { tag: child.tag, props: child.props });
  render(node, child.children);
}

// Numbers and times

const WHOLE = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const ROUNDED = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

const count = (value) => (value == null ? NONE : WHOLE.format(value));
const rate = (value) => (value == null || value >= 100 ? count(value) : String(+value.toFixed(1)));
const plural = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
const words = (name) => name.replaceAll("_", " ");
/** A text that begins with a group's name, such as kv-0 or orders.1, stays as it is. */
const capitalized = (text) =>
  (/^\S+[-.]\d/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1));
const sentence = (text) => capitalized(text) + (text.endsWith(".") ? "" : ".");
const clock = (unixMs) => new Date(unixMs).toLocaleTimeString("en-GB");
const sum = (items, value) => items.reduce((total, item) => total + (value(item) ?? 0), 0);

function bytes(value) {
  if (value == null) return NONE;
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0;
  for (; value >= 1000 && unit < units.length - 1; unit++) value /= 1024;
  return `${ROUNDED.format(value)} ${units[unit]}`;
}

function latency(ms) {
  if (ms == null) return NONE;
  return ms < 1000 ? `${ROUNDED.format(ms)} ms` : `${ROUNDED.format(ms / 1000)} s`;
}

function duration(ms) {
  if (ms == null) return NONE;
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172800) return `${Math.floor(seconds / 3600)} h`;
  return `${count(Math.floor(seconds / 86400))} days`;
}

// Shared parts

/** Each status has a shape of its own, so that none depends on colour. */
const SHAPES = {
  healthy: ["M8 1a7 7 0 1 0 0 14A7 7 0 0 0 8 1z", "M5 8.2l2.1 2.1L11 6"],
  degraded: ["M7 1.6q1-1.4 2 0l6.6 11.6q.6 1.5-1 1.5H1.4q-1.6 0-1-1.5z",
    "M8 5.5V9m0 3v.01"],
  critical: ["M5 1h6l4 4v6l-4 4H5l-4-4V5z", "M5.7 5.7l4.6 4.6m0-4.6l-4.6 4.6"],
  neutral: ["M8 1a7 7 0 1 0 0 14A7 7 0 0 0 8 1z", "M5 8h6"],
  busy: ["M8 1a7 7 0 1 0 0 14A7 7 0 0 0 8 1z", "M8 4.5V8l2.4 1.6"],
};

const severity = (status) => ["degraded", "critical"].indexOf(status) + 1;

function icon(status) {
  const known = status in SHAPES ? status : "neutral";
  const [outline, sign] = SHAPES[known];
  return h("svg.icon", { class: known, viewBox: "0 0 16 16", "aria-hidden": "true" },
    h("path", { d: outline }), h("path.sign", { d: sign }));
}

const badge = (status, text = status) => h("span.badge", null, icon(status), capitalized(text));
const muted = (...text) => h("span.muted", null, text);
const detail = (...text) => h("div.detail", null, text);
const empty = (text) => h("p.empty", { key: "empty" }, text);
const cell = (...content) => h("td", null, content);
const numberCell = (...content) => h("td.number", null, content);

function button(text, onclick, props) {
  return h("button", { type: "button", onclick, ...props }, text);
}

function meter(fraction) {
  const width = `${Math.min(100, Math.max(0, fraction * 100)).toFixed(1)}%`;
  return h("span.meter", { "aria-hidden": "true" }, h("span", { css: { width } }));
}

function heading(title, summary, ...controls) {
  return h("div.heading", { key: "heading" },
    h("h2", null, title), muted(summary), h("div.controls", null, controls));
}

/** A column is its title, or the description of its `th`. */
function table(name, columns, rows) {
  const head = columns.map((column) => (column.tag ? column : h("th", { scope: "col" }, column)));
  return h("div.scroll", { key: name },
    h("table", { "aria-label": name },
      h("thead", null, h("tr", null, head)), h("tbody", null, rows)));
}

const numberColumn = (title) => h("th.number", { scope: "col" }, title);
const actionsColumn = () => h("th", { scope: "col", "aria-label": "Actions" });
const actionsCell = (...buttons) => h("td.actions", null, buttons);

/** Shows a long list a few rows at a time. */
class Pager {
  constructor(size, onTurn) {
    Object.assign(this, { size, onTurn, page: 0 });
  }

  slice(items) {
    this.page = Math.max(0, Math.min(this.page, Math.ceil(items.length / this.size) - 1));
    return items.slice(this.page * this.size, (this.page + 1) * this.size);
  }

  controls(total) {
    if (total <= this.size) return null;
    const first = this.page * this.size;
    const last = Math.min(total, first + this.size);
    // A button that is `disabled` would lose the focus.
    const turn = (text, step, isPossible) => button(text, () => {
      if (!isPossible) return;
      this.page += step;
      this.onTurn();
    }, { "aria-disabled": String(!isPossible) });
    return h("div.pager", { key: "pager" },
      muted(`${count(first + 1)}–${count(last)} of ${count(total)}`),
      turn("Previous", -1, first > 0), turn("Next", 1, last < total));
  }
}

const isWarning = (finding) => finding.status === "healthy";

/** The reasons of an explanation, each with what to do about it. */
function findingList(findings, { linksGroups }) {
  if (!findings?.length) return null;
  return h("ul.findings", null, findings.map((finding) => h("li", null,
    h("span", { role: "img", "aria-label": isWarning(finding) ? "warning" : finding.status },
      icon(isWarning(finding) ? "degraded" : finding.status)),
    h("div", null,
      h("p", null, isWarning(finding) && h("b", null, "Warning: "), sentence(finding.text), " ",
        finding.since_unix_ms != null && h("span.since", { title: clock(finding.since_unix_ms) },
          `Began ${duration(nodeNow() - finding.since_unix_ms)} ago.`), " ",
        linksGroups && finding.group != null && groupLink(finding.group, `Show ${finding.group}`)),
      finding.remedy ? h("p.remedy", null, h("b", null, "What to do: "), finding.remedy) : null))));
}
