// The queues' section of the admin page.
/* global NONE, Service, actionButton, actionsCell, actionsColumn, badge, button, count, detail,
   duration, get, h, muted, numberCell, numberColumn, path, plural, post */

const MOST_DEAD_JOBS = 10;
const MOST_PAYLOAD_CHARACTERS = 200;

const queues = new Service({
  title: "Queues",
  keyspace: "kraft-queues",
  async loadNames() {
    const answer = await get("v1/queues");
    this.deadLetterQueues = new Set(answer.dead_letter_queues);
    return answer.queues;
  },
  /** All waiting jobs of a dead-letter queue count as its dead letters. */
  async loadOne(name) {
    const stats = await get(path`v1/queues/${name}/stats`);
    const holdsLetters = this.deadLetterQueues.has(name);
    const dead = stats.dlq + (holdsLetters ? stats.ready : 0);
    const jobs = dead > 0 && this.opened === name
      ? (await get(`${path`v1/queues/${name}/dead`}?limit=${MOST_DEAD_JOBS}`)).jobs : null;
    return { ...stats, holdsLetters, dead, jobs };
  },
  columns: ["Queue", ...["Ready", "Delayed", "In flight", "Oldest", "Dead letters"]
    .map(numberColumn), actionsColumn()],
  cells: (name, stats) => [
    numberCell(count(stats.ready - stats.delayed)), numberCell(count(stats.delayed)),
    numberCell(count(stats.inflight)),
    numberCell(stats.oldest_ms > 0 ? duration(stats.oldest_ms) : NONE),
    numberCell(stats.dead > 0 ? badge("degraded", count(stats.dead)) : "0"),
    actionsCell(stats.dead > 0 && [reasonsButton(name), redriveButton(name, stats)]),
  ],
  moreRows: (name, { jobs }) => queues.opened === name && jobs?.map((job) =>
    h("tr", { key: job.id }, h("td.wraps", null, detail(job.id)),
      h("td.wraps", { colspan: 6 }, job.reason || muted("No reason was given"),
        detail(JSON.stringify(job.payload).slice(0, MOST_PAYLOAD_CHARACTERS))))),
});

function reasonsButton(name) {
  const isOpen = queues.opened === name;
  return button("Reasons", () => {
    queues.opened = isOpen ? null : name;
    queues.reload();
  }, { "aria-label": `Reasons of ${name}`, "aria-expanded": String(isOpen) });
}

function redriveButton(queue, { dead, holdsLetters }) {
  return actionButton("Redrive", `Redrive ${queue}`, {
    title: `Redrive ${queue}?`,
    text: holdsLetters
      ? `The queue has ${plural(dead, "dead letter")}. ` +
        "Each goes back to the queue that it came from."
      : `The queue has ${plural(dead, "dead job")}. Each is delivered again, with all its tries.`,
    verb: "Redrive",
    role: "write",
    run: async () => {
      const answer = await post(path`v1/queues/${queue}/redrive`);
      const warnings = answer.failure && [`Some jobs have stayed: ${answer.failure}`];
      return { ...answer, warnings };
    },
    done: ({ moved, running }) => `${plural(moved, "job")} went back` +
      `${holdsLetters ? "" : ` to ${queue}`}.${running ? " The others follow." : ""}`,
  });
}
