// Fills index.html from the routes in docs/reference/http-api.md. Text from the server is only ever set as text.
"use strict";

/**
 * @typedef {{kind: string, repository: string, name: string}} Key
 * @typedef {{id: string, actor: string, lsn?: number}} Party
 * @typedef {{time: string, rule: string, key: ?Key, loser: Party, winner: ?Party}} Conflict
 * @typedef {{key: Key, conflicts: number, last_time: string}} ContendedKey
 * @typedef {{id: string, actor: string, origin: string, state: string, access: string,
 *     age_seconds: number, idle_seconds: number, snapshot_lsn: ?number, repositories: string[],
 *     more_repositories: boolean}} Transaction
 * @typedef {{time: string, seconds: number, commits: number, conflicts: number,
 *     latency_seconds?: {p50: number, p99: number}}} Sample
 * @typedef {{name: string, id: string, role: string, url: string, answers: boolean,
 *     committed_lsn?: number, missing_entries?: number, free_bytes?: number}} Member
 * @typedef {{state: string, url: string, is_reachable: boolean, is_measured: boolean,
 *     cache_bytes_max: number, cached_bytes: number, cached_repositories: number, backlog_bytes: number,
 *     waiting: number, hits: number, misses: number, uploaded_bytes: number}} Bucket
 * @typedef {{healthy: boolean, reasons: {severity: string, message: string}[],
 *     committed_lsn: number, materialized_lsn: number, applied_lsn: number,
 *     disk: {free_bytes: ?number, used_bytes: ?number, repositories_bytes: number, problem?: string},
 *     backup: {last: ?{time: string, lsn: number}, archive: ?{lsn: number}},
 *     scrub: {pass_completed_at: ?string, repositories_damaged: number},
 *     bucket: ?Bucket, cluster: ?{node: string, members: Member[]}}} Status
 * @typedef {{path: string, id: string, format: string, ref_format: ?string}} Repository
 * @typedef {{x: number, y: ?number}} Point
 */

const REFRESH_MS = 3000;
// Longer than a node waits for etcd.
const TIMEOUT_MS = 15000;
const ROWS_MAX = 50;
const CONFLICTS_MAX = 6;

/** Chart.js, which is missing if the build did not find it. */
const Chart = /** @type {any} */ (window).Chart;

/** The server's clock minus the browser's, in milliseconds, if the server tells it. */
let clockOffset = 0;

/** @param {string} id */
function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/** @param {string} tag @param {string} text */
function element(tag, text, className = "") {
  const made = document.createElement(tag);
  made.textContent = text;
  made.className = className;
  return made;
}

/** @param {string} id @param {string} text */
function setText(id, text) {
  if (byId(id).textContent !== text) byId(id).textContent = text;
}

/**
 * Leaves equal content alone, so that a selection survives a refresh.
 * @param {string} id @param {HTMLElement[]} children
 */
function setChildren(id, children) {
  const old = byId(id).children;
  if (old.length === children.length && children.every((child, i) => child.isEqualNode(old[i]))) return;
  byId(id).replaceChildren(...children);
}

/** @param {number | null | undefined} value */
function formatNumber(value) {
  if (value === null || value === undefined) return "–";
  return value.toLocaleString("en-US", {maximumFractionDigits: value < 1 ? 2 : value < 100 ? 1 : 0});
}

/** @param {number | null | undefined} bytes */
function formatBytes(bytes) {
  if (bytes === null || bytes === undefined) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const unit = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), units.length - 1);
  return `${formatNumber(bytes / 1024 ** unit)} ${units[unit]}`;
}

/** @param {number} seconds */
function formatDuration(seconds) {
  if (seconds < 1) return `${Math.round(seconds * 1000)} ms`;
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86400)} days`;
}

/** @param {string | null | undefined} time */
function formatAge(time) {
  if (!time) return "Never";
  return `${formatDuration(Math.max((Date.now() + clockOffset - Date.parse(time)) / 1000, 1))} ago`;
}

/** @param {string | number} time */
function formatClock(time) {
  return new Date(time).toLocaleTimeString("en-GB");
}

/** @param {?Key} key */
function formatKey(key) {
  if (!key) return "–";
  const thing = `${key.kind} ${key.name}`.trim();
  return key.repository ? `${key.repository}: ${thing}` : thing;
}

/** @param {?Party} party */
function formatParty(party) {
  return party ? party.actor || `…${party.id.slice(-8)}` : "–";
}

/**
 * @template T
 * @param {string} id @param {T[]} items @param {string} whenEmpty
 * @param {[string, (item: T) => string, string?][]} columns Heading, text and class of each.
 */
function showTable(id, items, whenEmpty, columns) {
  if (items.length === 0) return setChildren(id, [element("p", whenEmpty, "muted")]);
  const table = document.createElement("table");
  table.createTHead().insertRow().append(...columns.map(([heading]) => element("th", heading)));
  const body = table.createTBody();
  for (const item of items) {
    body.insertRow().append(...columns.map(([, text, style]) => element("td", text(item) || "–", style)));
  }
  setChildren(id, [table]);
}

/** @param {string} text @param {string} style */
function showHealth(text, style) {
  setText("health", text);
  byId("health").className = `badge ${style}`;
  document.title = `${text} – repotxn`;
}

/** @param {?Bucket} bucket */
function showBucket(bucket) {
  byId("bucket-tiles").hidden = !bucket || bucket.state === "detached";
  if (!bucket) return;
  const {state, hits, cache_bytes_max: limit} = bucket;
  const requests = hits + bucket.misses;
  const bound = bucket.is_measured ? "" : "≥ ";
  setText("bucket", bucket.is_reachable ? state[0].toUpperCase() + state.slice(1) : "Unreachable");
  setText("bucket-detail", bucket.url);
  setText("cache", bound + formatBytes(bucket.cached_bytes));
  setText("cache-detail", (limit > 0 ? `of ${formatBytes(limit)}` : "no limit") +
      `, repositories: ${formatNumber(bucket.cached_repositories)}`);
  setText("hits", requests > 0 ? `${formatNumber(100 * hits / requests)} %` : "–");
  setText("hits-detail",
      `${formatNumber(hits)} of ${formatNumber(requests)} requests, ${formatNumber(bucket.waiting)} waiting`);
  setText("backlog", bound + formatBytes(bucket.backlog_bytes));
  setText("backlog-detail", `${formatBytes(bucket.uploaded_bytes)} uploaded since the start`);
}

/** @param {Status & {time: string}} status */
function showStatus(status) {
  const {disk, backup, scrub, cluster, reasons} = status;
  clockOffset = Date.parse(status.time) - Date.now();
  if (!status.healthy) showHealth("Unhealthy", "error");
  else if (reasons.length > 0) showHealth("Healthy, with warnings", "warning");
  else showHealth("Healthy", "good");
  setChildren("reasons", reasons.map((reason) =>
    element("li", reason.message, reason.severity === "warning" ? "notice warning" : "notice error")));

  setText("lsn", formatNumber(status.committed_lsn));
  setText("lsn-detail",
      `materialized ${formatNumber(status.materialized_lsn)}, applied ${formatNumber(status.applied_lsn)}`);
  setText("disk", disk.problem ? "Unknown" : disk.used_bytes === null ? "Measuring" : formatBytes(disk.used_bytes));
  setText("disk-detail", disk.problem ||
      `repositories ${formatBytes(disk.repositories_bytes)}, ${formatBytes(disk.free_bytes)} free`);
  setText("backup", formatAge(backup.last && backup.last.time));
  setText("backup-detail", (backup.last ? `at LSN ${formatNumber(backup.last.lsn)}, ` : "") +
      (backup.archive ? `log archived to ${formatNumber(backup.archive.lsn)}` : "log archiving is off"));
  setText("scrub", formatAge(scrub.pass_completed_at));
  setText("scrub-detail", scrub.repositories_damaged > 0 ?
      `damaged repositories: ${formatNumber(scrub.repositories_damaged)}` : "no known damage");
  showBucket(status.bucket);

  byId("cluster").hidden = !cluster;
  if (!cluster) return;
  showTable("nodes", cluster.members, "No node is known.", [
    ["Node", (node) => [node.id, node.name].includes(cluster.node) ? `${node.name} (this node)` : node.name],
    ["Role", (node) => node.role],
    ["Answers", (node) => node.answers ? "yes" : "no"],
    ["Committed LSN", (node) => formatNumber(node.committed_lsn)],
    ["Entries behind", (node) => formatNumber(node.missing_entries)],
    ["Free disk", (node) => formatBytes(node.free_bytes)],
    ["URL", (node) => node.url],
  ]);
}

/** @param {string} name */
function color(name) {
  return getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
}

/** @param {string} id @param {string[]} labels */
function createPlot(id, labels) {
  const muted = () => color("muted");
  return new Chart(byId(id), {
    type: "line",
    data: {
      datasets: labels.map((label, i) => ({
        label,
        data: [],
        borderColor: () => color(i === 0 ? "first" : "second"),
        backgroundColor: () => color(i === 0 ? "first" : "second"),
        borderWidth: 1.5,
        // A value between two gaps has no line.
        pointRadius: (/** @type {{dataIndex: number, dataset: {data: Point[]}}} */ {dataIndex, dataset}) =>
          [-1, 1].some((step) => (dataset.data[dataIndex + step] || {y: null}).y !== null) ? 0 : 1.5,
      })),
    },
    options: {
      animation: false,
      maintainAspectRatio: false,
      interaction: {mode: "index", intersect: false},
      scales: {
        x: {
          type: "linear",
          grid: {display: false},
          ticks: {color: muted, maxRotation: 0, includeBounds: false},
        },
        y: {
          beginAtZero: true,
          suggestedMax: 1,
          grid: {color: () => color("line"), drawBorder: false},
          ticks: {color: muted, maxTicksLimit: 5},
        },
      },
      plugins: {
        legend: {display: labels.length > 1, align: "end", labels: {boxWidth: 10, boxHeight: 2, padding: 6}},
        tooltip: {callbacks: {title: (/** @type {{parsed: Point}[]} */ [{parsed}]) => formatClock(parsed.x)}},
      },
    },
  });
}

/** @param {string} id @param {Sample[]} samples @param {Record<string, (sample: Sample) => ?number>} series */
function showPlot(id, samples, series) {
  const last = samples[samples.length - 1];
  setText(`${id}-now`, formatNumber(last && Object.values(series)[0](last)));
  if (!Chart) return;
  const plot = Chart.getChart(id) || createPlot(id, Object.keys(series));
  Object.values(series).forEach((value, i) => {
    plot.data.datasets[i].data = samples.map((sample) => ({x: Date.parse(sample.time), y: value(sample)}));
  });
  const end = last ? Date.parse(last.time) : Date.now() + clockOffset;
  const span = Math.max(last ? end - Date.parse(samples[0].time) : 0, 60000);
  const step = 1000 * ([20, 60, 120, 300, 900].find((seconds) => span <= 4500 * seconds) || 3600);
  Object.assign(plot.options.scales.x, {
    min: end - span,
    max: end,
    afterBuildTicks: (/** @type {{ticks: {value: number}[]}} */ axis) => {
      axis.ticks = [];
      for (let value = Math.ceil((end - span) / step) * step; value <= end; value += step) axis.ticks.push({value});
    },
  });
  plot.options.scales.x.ticks.callback = (/** @type {number} */ time) =>
    formatClock(time).slice(0, step < 60000 ? 8 : 5);
  plot.options.plugins.legend.labels.color = color("muted");
  plot.update();
}

/** @param {{from_owner: boolean, samples: Sample[]}} activity */
function showActivity({from_owner: isFromOwner, samples}) {
  byId("follower").hidden = isFromOwner;
  showPlot("commits", samples, {commits: (sample) => sample.commits / sample.seconds});
  showPlot("conflicts", samples, {conflicts: (sample) => sample.conflicts / sample.seconds});
  showPlot("latency", samples, {
    "median": ({latency_seconds: latency}) => latency ? 1000 * latency.p50 : null,
    "99th percentile": ({latency_seconds: latency}) => latency ? 1000 * latency.p99 : null,
  });
}

/** @param {{total: number, transactions: Transaction[]}} answer */
function showTransactions({total, transactions}) {
  const shown = transactions.length;
  setText("transactions-total", shown < total ? `oldest ${shown} of ${formatNumber(total)}` : "");
  showTable("transactions", transactions, "None.", [
    ["Id", (open) => open.id, "id"],
    ["State", (open) => open.state],
    ["Access", (open) => open.access],
    ["Age", (open) => formatDuration(open.age_seconds)],
    ["Idle", (open) => formatDuration(open.idle_seconds)],
    ["Snapshot", (open) => formatNumber(open.snapshot_lsn)],
    ["Actor", (open) => open.actor],
    ["Origin", (open) => open.origin],
    ["Repositories", (open) => open.repositories.join(", ") + (open.more_repositories ? ", …" : ""), "long"],
  ]);
}

/** @param {{conflicts: Conflict[], contended_keys: ContendedKey[]}} answer */
function showConflicts(answer) {
  showTable("contended", answer.contended_keys, "None.", [
    ["Key", (item) => formatKey(item.key), "long"],
    ["Conflicts", (item) => formatNumber(item.conflicts)],
    ["Last", (item) => formatAge(item.last_time)],
  ]);
  showTable("recent", answer.conflicts, "None.", [
    ["Time", (conflict) => formatClock(conflict.time)],
    ["Key", (conflict) => conflict.key ? formatKey(conflict.key) : conflict.rule, "long"],
    ["Lost", (conflict) => formatParty(conflict.loser)],
    ["Won", (conflict) => formatParty(conflict.winner)],
    ["At LSN", (conflict) => formatNumber(conflict.winner && conflict.winner.lsn)],
  ]);
}

/** @param {string} route */
async function get(route) {
  // Relative, to work under a proxy's sub-path. fetch() refuses a URL that contains credentials.
  const url = new URL(`api/${route}`, location.href);
  url.username = url.password = "";
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), TIMEOUT_MS);
  try {
    const response = await fetch(url.href, {cache: "no-store", signal: timeout.signal}).catch(() => {
      throw new Error("The server is not answering");
    });
    if (response.ok) return await response.json();
    const isDenied = response.status === 401 || response.status === 403;
    throw new Error(isDenied ? "The server no longer accepts your token" :
        `The request for ${url.pathname} failed with HTTP status ${response.status}`);
  } finally {
    clearTimeout(timer);
  }
}

/** Only on request: the server has to look at the directory of each repository. */
async function showRepositories() {
  if (!byId("catalogue").hasAttribute("open")) return;
  const input = /** @type {HTMLInputElement} */ (byId("prefix"));
  const prefix = input.value;
  const route = `repositories?ref_formats=true&limit=${ROWS_MAX}&prefix=${encodeURIComponent(prefix)}`;
  /** @type {{repositories: Repository[], next?: string, problem?: string}} */
  const answer = await get(route).catch((error) => ({repositories: [], problem: `${error.message}.`}));
  if (input.value !== prefix) return;
  setText("repositories-total", answer.next ? `first ${ROWS_MAX}` : "");
  showTable("repositories", answer.repositories, answer.problem || "None.", [
    ["Path", (repository) => repository.path, "long"],
    ["Object format", (repository) => repository.format],
    ["Ref format", (repository) => repository.ref_format || "unknown"],
    ["Id", (repository) => repository.id, "id"],
  ]);
}

/** When the server last told its status. */
let updatedAt = "";

/** @param {string} route @param {(answer: any) => void} show @return {Promise<string>} A problem, or "". */
function update(route, show) {
  return get(route).then(show).then(() => "", (error) => error.message);
}

async function refresh() {
  const problems = await Promise.all([
    update("status", showStatus),
    update("activity", showActivity),
    update(`transactions?limit=${ROWS_MAX}`, showTransactions),
    update(`conflicts?limit=${CONFLICTS_MAX}`, showConflicts),
  ]);
  const problem = problems.find(Boolean);
  if (problems[0]) {
    showHealth("Unknown", "error");
  } else {
    updatedAt = formatClock(Date.now());
  }
  byId("content").classList.toggle("stale", Boolean(problems[0]));
  byId("problem").hidden = !problem;
  setText("problem", problem ? `${problem}. What is shown may be out of date; trying again.` : "");
  setText("updated", updatedAt && `Updated ${updatedAt}`);
}

async function poll() {
  await refresh();
  setTimeout(poll, REFRESH_MS);
}

byId("catalogue").addEventListener("toggle", showRepositories);
byId("prefix").addEventListener("input", showRepositories);
byId("no-plots").hidden = Boolean(Chart);
for (const plot of document.querySelectorAll(".plot")) plot.toggleAttribute("hidden", !Chart);
poll();
