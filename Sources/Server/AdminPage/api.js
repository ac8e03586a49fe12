// Requests to the node, the token, and polling.

const READ_TIMEOUT_MS = 2000;
const ACTION_TIMEOUT_MS = 10000;
/** How much longer than the node's own timeout the page waits for an answer. */
const GRACE_MS = 3000;

/** Nodes behind one proxy may be of different clusters, so each path has a token of its own. */
const TOKEN_KEY = `kraft-token ${location.pathname}`;

const session = {
  token: null,
  isSignedOut: false,

  restore() {
    try {
      this.token = sessionStorage.getItem(TOKEN_KEY);
    } catch {
      // Storage is turned off, so a token lasts until the page is loaded again.
    }
  },

  keep(token) {
    this.token = token;
    try {
      if (token == null) sessionStorage.removeItem(TOKEN_KEY);
      else sessionStorage.setItem(TOKEN_KEY, token);
    } catch {
      // As above.
    }
  },
};

/** `status` is that of HTTP, or 0 if no answer came. */
class RequestError extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** Builds a relative URL, and escapes the values in it: path`v1/groups/${name}`. */
function path(parts, ...values) {
  return String.raw(parts, ...values.map(encodeURIComponent));
}

/** Returns the answer's JSON, or throws a `RequestError`. */
async function request(method, url, { body, token = session.token } = {}) {
  const timeoutMs = method === "GET" ? READ_TIMEOUT_MS : ACTION_TIMEOUT_MS;
  const limit = url.startsWith("v1/") ? `timeout_ms=${timeoutMs}` : `timeout=${timeoutMs / 1000}`;
  let response, text;
  try {
    response = await fetch(`${url}${url.includes("?") ? "&" : "?"}${limit}`, {
      method,
      headers: token == null ? {} : { Authorization: `Bearer ${token}` },
      body: body && JSON.stringify(body),
      cache: "no-store",
      signal: AbortSignal.timeout(timeoutMs + GRACE_MS),
    });
    text = await response.text();
  } catch {
    throw new RequestError(0, "the node doesn't answer");
  }
  let answer;
  try {
    answer = JSON.parse(text);
  } catch {
    throw new RequestError(response.status, `the answer (${response.status}) isn't JSON`);
  }
  if (response.ok) return answer;
  throw new RequestError(response.status, answer?.error?.message ?? `status ${response.status}`);
}

const get = (url) => request("GET", url);

/** Something that the page polls. It has one load in flight, and keeps its data if one fails. */
class Feed {
  static all = [];

  /** `intervalMs` returns the pause between loads, or null while the data isn't needed. */
  constructor(load, intervalMs) {
    Object.assign(this, { load, intervalMs, generation: 0 });
    this.clear();
    Feed.all.push(this);
  }

  /** Forgets the data. */
  clear() {
    Object.assign(this, { data: null, error: null, loadedAt: null });
    this.expire();
  }

  /** Makes the next poll load again, and ignores the load that is in flight. */
  expire() {
    this.generation++;
    this.isLoading = false;
    this.triedAt = -Infinity;
  }

  /** Loads the data if it is due. Returns whether it has tried. */
  async poll() {
    const intervalMs = this.intervalMs();
    if (this.isLoading || intervalMs == null) return false;
    if (performance.now() - this.triedAt < intervalMs) return false;
    const generation = this.generation;
    this.isLoading = true;
    const outcome = await this.load().then(
      (data) => ({ data, error: null, loadedAt: Date.now() }), (error) => ({ error }));
    if (generation !== this.generation) return false;
    Object.assign(this, outcome, { isLoading: false, triedAt: performance.now() });
    return true;
  }

  get ageMs() {
    return Date.now() - this.loadedAt;
  }

  /** Says in place why the data is missing or old. Null if it is neither. */
  problem(subject) {
    if (!this.error) return this.data ? null : empty("Loading…");
    // The banner at the top already says that the node is gone.
    if (this.error.status === 0 && overview.error && this.data) return null;
    const needsQuorum = [503, 504].includes(this.error.status);
    return h("p.problem", { key: "problem" }, icon("degraded"), h("span", null,
      `${subject} can't be read${needsQuorum ? " without a leader and a quorum" : ""}. `,
      this.data && `This is from ${duration(this.ageMs)} ago. `,
      muted(sentence(this.error.message))));
  }
}

const overview = new Feed(() => get("v1/overview"), () => 2000);

/** The time by the node's clock, which the browser's may differ from. */
const nodeNow = () => overview.data.now_unix_ms + overview.ageMs;
