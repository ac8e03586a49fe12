// The plots of the last minutes.

const SAMPLE_MS = 5000;
const SHORTEST_SPAN_MS = 60000;

/** The second line of a plot is dashed. `floor` is the least that the axis reaches. */
const PLOTS = [
  {
    title: "Requests per second", format: rate, floor: 10,
    lines: [["requests_per_s", "all"], ["errors_per_s", "errors"]],
  },
  {
    title: "Latency", format: latency, floor: 1, isLogarithmic: true,
    lines: [["p99_ms", "p99"], ["p50_ms", "p50"]],
  },
  { title: "Sync time", format: latency, floor: 1, lines: [["sync_ms", "p99"]] },
  { title: "Elections", format: count, floor: 4, lines: [["elections"]], isCount: true },
];

/** The time that the pointer or the arrow keys have chosen in all plots, or null. */
let plotCursorMs = null;

function drawPlots() {
  const samples = overview.data.history ?? [];
  const endMs = samples.at(-1)?.unix_ms ?? overview.data.now_unix_ms;
  const spanMs = Math.max(SHORTEST_SPAN_MS, endMs - (samples[0]?.unix_ms ?? endMs));
  const axis = {
    samples, spanMs,
    x: (sample) => 100 - ((endMs - sample.unix_ms) / spanMs) * 100,
    chosen: samples.find((sample) => sample.unix_ms === plotCursorMs),
  };
  render(byId("plots"), PLOTS.map((plot) => plotCard(plot, axis)));
}

function plotCard(plot, axis) {
  const values = plot.lines.flatMap(([field]) => axis.samples.map((sample) => sample[field] ?? 0));
  const top = roundUp(Math.max(plot.floor, ...values));
  const height = plot.isLogarithmic ? logarithmicScale(values, top) : (value) => value / top;
  const y = (value) => (100 - height(value) * 100).toFixed(1);
  return h("figure.card.plot", null,
    h("figcaption", null, h("h2", null, plot.title),
      axis.chosen && muted(clock(axis.chosen.unix_ms))),
    h("div.readings", null, readings(plot, axis)),
    h("div.canvas", {
      tabindex: 0, role: "img",
      "aria-label": `${plot.title}: at most ${plot.format(Math.max(0, ...values))} in the last ` +
        `${duration(axis.spanMs)}. The arrow keys choose a time.`,
      onpointermove: (event) => pointAt(event, axis),
      onkeydown: (event) => stepCursor(event, axis),
      onpointerleave: () => chooseSample(null),
      onblur: () => chooseSample(null),
    },
    h("span.top", null, plot.format(top), plot.isLogarithmic && ", log scale"),
    h("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" },
      h("path.grid", { d: "M0 0H100M0 50H100M0 100H100" }),
      plot.lines.map(([field], index) => (plot.isCount
        ? bars(field, axis, y) : line(field, axis, y, index > 0))),
      axis.chosen && h("path.cursor", { d: `M${axis.x(axis.chosen)} 0V100` }))),
    h("div.axis", null, muted(`${spanText(axis.spanMs)} ago`), muted("now")));
}

const spanText = (ms) => (ms < 120000 ? duration(ms) : `${Math.round(ms / 60000)} min`);

function readings(plot, { samples, chosen, spanMs }) {
  return plot.lines.map(([field, label], index) => {
    if (plot.isCount) {
      const value = chosen ? chosen[field] : sum(samples, (sample) => sample[field]);
      return h("span", null, h("b", null, count(value)),
        muted(`in ${spanText(chosen ? SAMPLE_MS : spanMs)}`));
    }
    const value = (chosen ?? samples.at(-1))?.[field];
    return h("span", null, h("b", null, value == null ? muted("none") : plot.format(value)),
      h("i.stroke", { class: index > 0 && "second" }), muted(label));
  });
}

/** Maps values to 0…1 so that one timeout doesn't flatten all other samples. */
function logarithmicScale(values, top) {
  const least = Math.min(top / 10, ...values.filter((value) => value > 0));
  const bottom = 10 ** Math.floor(Math.log10(least));
  return (value) => Math.log(Math.max(value, bottom) / bottom) / Math.log(top / bottom);
}

/** The next of 1, 2, 5, 10, 20 and so on. */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5, 10].find((step) => step * power >= value) * power;
}

/** A line has gaps where samples are missing. A sample between two gaps is a dot. */
function line(field, { samples, x }, y, isSecond) {
  const runs = [];
  samples.forEach((sample, index) => {
    if (sample[field] == null) return;
    const former = samples[index - 1];
    if (former?.[field] == null || sample.unix_ms - former.unix_ms > 3 * SAMPLE_MS) runs.push([]);
    runs.at(-1).push([x(sample).toFixed(2), y(sample[field])]);
  });
  const stroke = runs.map((run) => `M${run.join("L")}h0`).join("");
  if (isSecond) return h("path.line.second", { d: stroke });
  const area = runs.map((run) => `M${run[0][0]} 100L${run.join("L")}V100z`).join("");
  return [h("path.area", { d: area }), h("path.line", { d: stroke })];
}

function bars(field, { samples, x }, y) {
  const d = samples.filter((sample) => sample[field] > 0)
    .map((sample) => `M${x(sample).toFixed(2)} 100V${Math.min(98, y(sample[field]))}`).join("");
  return h("path.bars", { d });
}

function chooseSample(sample) {
  const unixMs = sample?.unix_ms ?? null;
  if (unixMs === plotCursorMs) return;
  plotCursorMs = unixMs;
  if (overview.data) drawPlots();
}

function pointAt(event, { samples, x }) {
  const box = event.currentTarget.getBoundingClientRect();
  const distance = (sample) => Math.abs(x(sample) - ((event.clientX - box.left) / box.width) * 100);
  chooseSample(samples.reduce((a, b) => (distance(b) < distance(a) ? b : a), samples[0]));
}

function stepCursor(event, { samples, chosen }) {
  const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (!step) return;
  event.preventDefault();
  chooseSample(chosen ? samples[samples.indexOf(chosen) + step] ?? chosen : samples.at(-1));
}
