// What admins can do. Every action goes through `confirmAction`.

const NOTICE_MS = 8000;
let noticeTimer = null;

/**
 * Asks, and then carries an action out.
 *
 * - `field`: a control named "value", whose value `run` gets.
 * - `run`: sends the request.
 * - `done`: turns the answer into a sentence.
 * - `role`: what a token needs for it.
 */
function confirmAction({ title, text, field, verb, isRisky, role = "admin", run, done }) {
  const dialog = byId("dialog");
  let isWaiting = false;
  const submit = async (event) => {
    event.preventDefault();
    if (isWaiting) return;
    const form = event.target;
    // The dialog may be closed, or show another action, by the time of the answer.
    const isShown = () => dialog.open && form.isConnected;
    isWaiting = true;
    show(null);
    try {
      const answer = await run(form.elements.value?.value);
      if (isShown()) dialog.close();
      notify("healthy", done(answer), answer.warnings);
    } catch (error) {
      isWaiting = false;
      if (isShown()) show(refusal(error, role));
      else notify("critical", `${title} ${refusal(error, role)}`);
    }
    Feed.all.forEach((feed) => feed.expire());
  };
  const show = (error) => render(dialog, h("form", { onsubmit: submit },
    h("h2", { id: "dialog-title" }, title),
    h("p", { id: "dialog-text" }, text),
    field,
    h("p.error", { role: "alert" }, error),
    h("div.controls", null,
      button("Back", () => dialog.close(), { autofocus: !field }),
      h("button", { class: isRisky ? "danger" : "primary", "aria-disabled": String(isWaiting) },
        isWaiting ? "Working…" : verb))));
  render(dialog);
  show(null);
  dialog.showModal();
}

function refusal({ status, message }, role) {
  if (status === 401) return "Your token is no longer valid. Nothing was changed.";
  if (status === 403) {
    return `You aren't allowed to do this. It takes a token with the role ${role}. ` +
      `Nothing was changed. (${message})`;
  }
  // A proxy answers 502 when the node has failed in the middle of a request.
  if ([0, 502, 504].includes(status)) {
    return `It isn't known whether this took effect. Check before you try again. (${message})`;
  }
  return `Nothing was changed: ${message}`;
}

/** Failures and warnings stay until they are dismissed. */
function notify(status, text, warnings) {
  const dismiss = () => render(byId("notice"));
  const hasWarnings = warnings?.length > 0;
  clearTimeout(noticeTimer);
  if (status === "healthy" && !hasWarnings) noticeTimer = setTimeout(dismiss, NOTICE_MS);
  render(byId("notice"), h("div.card", null, icon(hasWarnings ? "degraded" : status),
    h("div", null, text, warnings?.map((warning) => detail(warning))), button("Dismiss", dismiss)));
}

const post = (url, body) => request("POST", url, { body });

function actionButton(text, label, action) {
  return button(text, () => confirmAction(action), { "aria-label": label });
}

function nodeActions({ id, mode }) {
  if (!overview.data.has_directory || mode === "left" || mode === "leaving") return null;
  return [mode === "maintenance" ? resumeButton(id) : maintenanceButton(id), drainButton(id)];
}

function maintenanceButton(id) {
  return actionButton("Maintenance", `Maintenance for node ${id}`, {
    title: `Put node ${id} into maintenance?`,
    text: "It hands its leaderships over and keeps its replicas. While it is down, the cluster " +
      "waits longer before it replaces them.",
    verb: "Begin maintenance",
    run: () => post("v1/cluster/maintenance", { node_id: id, enabled: true }),
    done: () => `Node ${id} is in maintenance.`,
  });
}

function resumeButton(id) {
  return actionButton("End maintenance", `End maintenance for node ${id}`, {
    title: `End the maintenance of node ${id}?`,
    text: "It will lead groups again.",
    verb: "End maintenance",
    run: () => post("v1/cluster/maintenance", { node_id: id, enabled: false }),
    done: () => `The maintenance of node ${id} has ended.`,
  });
}

function drainButton(id) {
  const others = overview.data.nodes
    .filter((node) => node.id !== id && node.state === "alive" && node.mode === "active");
  return actionButton("Drain", `Drain node ${id}`, {
    title: `Drain node ${id}?`,
    text: "Its replicas move to other nodes, and then it leaves the cluster for good. " +
      `That leaves ${plural(others.length, "active node")}. For a restart, use maintenance.`,
    verb: "Drain",
    isRisky: true,
    run: () => post("v1/cluster/drain", { node_id: id }),
    done: ({ plan }) => `Plan ${plan} drains node ${id}.`,
  });
}

function rebalanceButton() {
  return overview.data.has_directory && actionButton("Rebalance", null, {
    title: "Rebalance the cluster?",
    text: "Replicas and leaders move until they are spread evenly. Groups serve meanwhile.",
    verb: "Rebalance",
    run: () => post("v1/cluster/rebalance"),
    done: ({ plan }) => `Plan ${plan} rebalances the cluster.`,
  });
}

function groupActions({ group, leader, replicas }) {
  const targets = (replicas ?? []).filter(({ node, kind }) => kind === "voter" && node !== leader)
    .sort((a, b) => (a.lag_entries ?? Infinity) - (b.lag_entries ?? Infinity) || 0);
  const known = allGroups.data?.groups.find(({ name }) => name === group);
  if (leader == null) return null;
  return [
    targets.length > 0 && transferButton(group, targets),
    known?.keyspace !== NO_KEYSPACE && splitButton(group),
  ];
}

function transferButton(group, targets) {
  return actionButton("Transfer", `Transfer the leadership of ${group}`, {
    title: `Transfer the leadership of ${group}?`,
    text: "Writes to the group pause for a moment. Balancing may move the leader again later.",
    field: h("label", null, "Next leader", h("select", { name: "value" },
      targets.map(({ node, state }) => h("option", { value: node },
        `Node ${node} (${words(state ?? "unknown")})`)))),
    verb: "Transfer",
    run: (node) => post(path`v1/groups/${group}/transfer`, { to: Number(node) }),
    done: ({ leader }) => `Node ${leader} leads ${group}.`,
  });
}

function splitButton(group) {
  return actionButton("Split", `Split ${group}`, {
    title: `Split ${group}?`,
    text: "Part of its keys go to a group of their own. A split can't be cancelled.",
    field: h("label", null, "At this key (leave it empty to let Kraft choose)",
      h("input", { name: "value", autocomplete: "off", spellcheck: "false" })),
    verb: "Split",
    run: (at) => post(path`v1/groups/${group}/split`, at ? { at } : undefined),
    done: (answer) => `Plan ${answer.plan} splits ${group}.`,
  });
}

function cancelButton(subject, url) {
  return actionButton("Cancel", `Cancel ${subject}`, {
    title: `Cancel ${subject}?`,
    text: "What it has done so far stays.",
    verb: "Cancel it",
    isRisky: true,
    run: () => request("DELETE", url),
    done: ({ state }) => `${capitalized(subject)} is ${state}.`,
  });
}

function cancelPlanButton({ id, kind }) {
  if (["split", "schema", "delete_keyspace"].includes(kind)) return false;
  return cancelButton(`plan ${id} (${words(kind)})`, path`v1/plans/${id}`);
}

function cancelMigrationButton({ id, group }) {
  return cancelButton(`the migration of ${group}`, path`v1/cluster/migrations/${id}`);
}
