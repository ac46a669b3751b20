// Polls /api/state (ctl/dashboard/view.c) and shows it.
import { Chart } from "./charts.js";
import {
  capitalized, count, duration, element, milliseconds, percent, rate, size, time,
} from "./format.js";

const POLL_MS = 2000;
const TIMEOUT_MS = 10000;
const STALE_S = 45; // the server samples every 10 s at least, and waits for hung nodes
const NEARLY_FULL = 0.9;
// Limits for a cluster with many nodes.
const GROUPS_MAX = 48;
const PROBLEMS_MAX = 8;

const HEALTH_SEVERITIES = {
  healthy: "good", unknown: "warning", degraded: "warning",
  "at risk": "critical", unreachable: "critical",
};
const NODE_SEVERITIES = {
  up: "good", down: "critical", dead: "critical",
  draining: "info", empty: "info", maintenance: "info", new: "info",
};
const SIGNS = { good: "✓", info: "i", warning: "!", critical: "✕" };

const byId = (id) => document.getElementById(id);
const sum = (items, key) => items.reduce((total, item) => total + (item[key] ?? 0), 0);

// Set the children of an element. An unchanged element keeps its selection and its tooltip.
function show(id, ...children) {
  const target = byId(id);
  const wanted = element("div", "", ...children).childNodes;
  const present = target.childNodes;
  if (wanted.length !== present.length || [...wanted].some((n, i) => !n.isEqualNode(present[i]))) {
    target.replaceChildren(...wanted);
  }
}

function groupBy(items, key) {
  const groups = new Map();
  for (const item of items) {
    if (!groups.has(item[key])) groups.set(item[key], []);
    groups.get(item[key]).push(item);
  }
  return [...groups];
}

function sign(severity) {
  return element("span", `sign ${severity}`, SIGNS[severity]);
}

function bar(fraction, severity = "info") {
  const filled = element("div", severity);
  filled.style.width = `${(Math.min(Math.max(fraction, 0), 1) * 100).toFixed(1)}%`;
  return element("div", "bar", filled);
}

// A table that is too wide for a phone. There, each cell is a line with the heading of its column.
function wideTable(className, headings, rows) {
  for (const row of rows) {
    [...row.cells].forEach((cell, i) => { cell.dataset.heading = headings.cells[i].textContent; });
  }
  return element("table", `stacks ${className}`, headings, rows);
}

function empty(text) {
  return element("p", "empty", text);
}

// ------------------------------------------------------------------ health

function adviceItem({ severity, problem, action, commands }) {
  return element("li", severity,
    sign(severity),
    element("div", "",
      element("h3", "", capitalized(problem)),
      action !== "" && element("p", "", capitalized(action))),
    element("dl", "", commands.flatMap(({ command, purpose }) => [
      element("dt", "", element("code", "", command)),
      element("dd", "", purpose),
    ])));
}

function showHealth(state) {
  const severity = HEALTH_SEVERITIES[state.health];
  const verdict = capitalized(state.health);
  document.title = `${verdict} · Gabion`;
  byId("health").className = `card ${severity}`;
  show("verdict", sign(severity), element("h1", "", verdict),
    element("p", "", capitalized(state.reasons),
      severity === "good" && state.advice.length === 0 && ". There is nothing to do."));
  show("advice", state.advice.map(adviceItem));
}

// ------------------------------------------------------------- key figures

function figure(name, value, detail, severity = "") {
  return element("div", `card figure ${severity}`,
    element("h2", "", name), element("strong", "", value), element("div", "muted", detail));
}

function nodesFigure({ nodes }) {
  const hosts = groupBy(nodes, "host");
  const nUp = nodes.filter((node) => node.up).length;
  const nHostsUp = hosts.filter(([, members]) => members.some((node) => node.up)).length;
  return figure("Nodes up", `${nUp} of ${nodes.length}`,
    `on ${nHostsUp} of ${count(hosts.length, "host")}`,
    nodes.some((node) => node.state === "down") ? "warning" : "");
}

function toleranceFigure(state) {
  const n = Math.max(state.losable_nodes, 0);
  const domains = [[state.losable_hosts, "host"], [state.losable_zones, "zone"]]
    .filter(([nLosable]) => nLosable > 0).map((domain) => `or ${count(...domain)}`);
  return figure("Can still lose", n > 0 ? count(n, "node") : "no node",
    domains.length > 0 ? domains.join(", ") : "and no whole host",
    n > 0 ? "" : "critical");
}

function spaceFigure({ space: { total, available } }) {
  if (total === 0) return figure("Space for files", "unknown", "");
  const used = 1 - available / total;
  const severity = used >= NEARLY_FULL ? "warning" : undefined;
  return figure("Space for files", `${size(available)} free`,
    [`${percent(used)} of ${size(total)} used`, bar(used, severity)], severity);
}

function loadFigure({ activity }) {
  const [, written, read, commits] = activity.at(-1) ?? [];
  return written == null
    ? figure("Load", "unknown", "")
    : figure("Load", rate(written + read), `${count(Math.round(commits), "metadata commit")}/s`);
}

function clientsFigure({ mounts, mounts_error: error }) {
  if (mounts === null || error) return figure("Clients", "unknown", "");
  const nGateways = mounts.filter((mount) => mount.kind === "s3").length;
  return figure("Clients", count(mounts.length - nGateways, "mount"),
    `and ${count(nGateways, "S3 gateway")}`);
}

function showFigures(state) {
  const figures = [nodesFigure, toleranceFigure, spaceFigure, loadFigure, clientsFigure];
  show("figures", state.nodes ? figures.map((make) => make(state)) : []);
}

// --------------------------------------------------------- hosts and disks

function disk(node) {
  const used = node.up && node.total > 0 ? 1 - node.available / node.total : 0;
  const isFull = used >= NEARLY_FULL;
  const severity = node.state === "up" && (isFull || node.problem) ? "warning" : NODE_SEVERITIES[node.state];
  const tile = element("div", `disk ${severity}`,
    element("div", "title",
      element("b", "", `Node ${node.id} `, node.class !== "unknown" && element("small", "", node.class)),
      element("span", "", node.state)),
    node.up
      ? [bar(used, isFull ? "warning" : "info"),
        element("div", "muted", `${percent(used)} of ${size(node.total)}`)]
      : [element("div", "reason", node.error),
        element("div", "muted", node.since > 0 && `${node.state} since ${time(node.since)}`)],
    element("div", "path muted", node.path));
  tile.title = [
    node.address,
    node.path,
    node.up ? `${size(node.used)} stored, ${size(node.available)} free` : node.error,
    node.read_per_s !== undefined && `${rate(node.written_per_s)} written, ${rate(node.read_per_s)} read`,
  ].filter(Boolean).join("\n");
  return tile;
}

function host([name, nodes], shown = nodes) {
  const nUp = nodes.filter((node) => node.up).length;
  const isDown = nUp === 0 && nodes.some((node) => NODE_SEVERITIES[node.state] === "critical");
  const traffic = sum(nodes, "written_per_s") + sum(nodes, "read_per_s");
  return element("div", `host ${isDown ? "critical" : ""}`,
    element("div", "name",
      element("h3", "", name),
      element("div", "muted", `${nUp} of ${count(nodes.length, "disk")} up`),
      nUp > 0 && element("div", "muted", rate(traffic))),
    element("div", "disks", shown.map(disk)));
}

// The groups that have problems, those with the most nodes down first.
function worst(groups) {
  const nDown = (nodes) => nodes.length - sum(nodes, "up");
  return groups.filter(([, nodes]) => sum(nodes, "problem") > 0)
    .sort(([, a], [, b]) => nDown(b) - nDown(a)).slice(0, PROBLEMS_MAX);
}

function totalsTable(title, groups) {
  const kept = groups.length > GROUPS_MAX ? worst(groups) : groups;
  const rest = groups.filter((group) => !kept.includes(group));
  const restName = kept.length > 0 ? count(rest.length, "other") : `All ${rest.length}`;
  const rows = rest.length > 0 ? [...kept, [restName, rest.flatMap(([, nodes]) => nodes)]] : kept;
  return element("table", "totals",
    element("tr", "", element("th", "", title),
      ["Disks up", "Stored", "Traffic", "Problems"].map((name) => element("th", "number", name))),
    rows.map(([name, nodes]) => element("tr", "", element("td", "", name || "None"),
      [`${sum(nodes, "up")} of ${nodes.length}`, size(sum(nodes, "used")),
        rate(sum(nodes, "written_per_s") + sum(nodes, "read_per_s"))].map((text) => element("td", "number", text)),
      element("td", `number state ${sum(nodes, "problem") > 0 ? "warning" : "good"}`, `${sum(nodes, "problem")}`))));
}

// Totals by zone and host, and then only the disks with a problem.
function showManyHosts({ nodes }) {
  const hosts = groupBy(nodes, "host");
  const shown = worst(hosts).map((group) => [group, group[1].filter((node) => node.problem).slice(0, PROBLEMS_MAX)]);
  const nHidden = sum(nodes, "problem") - shown.flatMap(([, disks]) => disks).length;
  show("hosts", nodes.some((node) => node.zone !== "") && totalsTable("Zone", groupBy(nodes, "zone")),
    totalsTable("Host", hosts), shown.map(([group, disks]) => host(group, disks)),
    nHidden > 0 && empty(`gabion status --verbose lists ${count(nHidden, "more disk")} with a problem.`));
}

function showHosts(state) {
  if (state.many_nodes) {
    showManyHosts(state);
    return;
  }
  const zones = groupBy(state.nodes ?? [], "zone");
  show("hosts", zones.length === 0 ? empty("The cluster map is not known yet.")
    : zones.map(([zone, nodes]) => element("div", "zone",
      (zone !== "" || zones.length > 1) && element("h4", "", zone !== "" ? `Zone ${zone}` : "No zone"),
      groupBy(nodes, "host").map((group) => host(group)))));
}

// --------------------------------------------------------- background work

// `fraction` is undefined if the task is not running.
function task(name, summary, fraction, detail) {
  return element("div", "task",
    element("div", "title", element("h3", "", name), element("span", "", summary)),
    fraction !== undefined && bar(fraction),
    detail && element("div", "muted", detail));
}

function timeLeft(seconds) {
  return seconds > 0 ? `about ${duration(seconds)} left` : "estimating the time left";
}

// The cluster has one queue for missing and for misplaced blocks.
function repairTasks({ repair, shards }) {
  const names = repair.rebalancing ? ["Rebalance", "Repair"] : ["Repair", "Rebalance"];
  const isKnown = shards.every((shard) => shard.leader !== 0);
  if (repair.objects === 0) {
    const summary = !isKnown ? "unknown" : repair.unchecked_shards > 0 ? "checking blocks" : "idle";
    return [task("Repair", summary), task("Rebalance", isKnown ? "idle" : "unknown")];
  }
  const queue = `${count(repair.objects, "object")} queued, ${rate(repair.bytes_per_s)}`;
  return [
    repair.waiting_for !== "" ? task(names[0], `waiting for ${repair.waiting_for}`, undefined, queue)
      : task(names[0], timeLeft(repair.left_s), repair.done, `${percent(repair.done)} done, ${queue}`),
    task(names[1], repair.rebalancing ? "idle" : "part of the repair"),
  ];
}

function scrubTask({ scrub, nodes, time: now }) {
  if (scrub.nodes > 0) {
    const done = scrub.done / scrub.total;
    return task("Scrub", timeLeft(scrub.left_s), done,
      `${percent(done)} of ${size(scrub.total)} verified, on ${count(scrub.nodes, "node")}`);
  }
  const ends = nodes.filter((node) => node.up).map((node) => node.scrubbed);
  if (ends.length === 0) return task("Scrub", "unknown");
  const oldest = Math.min(...ends);
  return task("Scrub", scrub.period_s > 0 ? "idle" : "off", undefined, oldest > 0
    ? `All disks verified within the last ${duration(Math.max(now - oldest, 1))}`
    : "Not all disks have been verified yet");
}

function shardsTask({ shards }) {
  const nHealthy = shards.filter((shard) => shard.health === "healthy").length;
  const squares = shards.map((shard, i) => {
    const square = element("span", HEALTH_SEVERITIES[shard.health]);
    square.title = `Shard ${i}: ${shard.up} of ${count(shard.replicas, "replica")} up, ` +
      (shard.leader !== 0 ? `led by node ${shard.leader}` : "no leader");
    return square;
  });
  return task("Metadata", `${nHealthy} of ${count(shards.length, "shard")} healthy`, undefined,
    element("div", "shards", squares));
}

function showWork(state) {
  show("work", state.nodes ? [...repairTasks(state), scrubTask(state), shardsTask(state)]
    : empty("Not known."));
}

// -------------------------------------------------- durability and classes

const sharesDisks = (coding) => coding.nines_on_separate_disks > coding.nines + 0.1;

function codingRow(coding, goal) {
  return element("tr", "", element("td", "", coding.coding),
    element("td", coding.nines < goal ? "state warning" : "", coding.nines.toFixed(1),
      sharesDisks(coding) && ` (${coding.nines_on_separate_disks.toFixed(1)} if no nodes shared a filesystem)`),
    [coding.all_data_nines.toFixed(1), `${coding.disks} of up to ${size(coding.disk_bytes)}`,
      `${rate(coding.rebuild_bytes_per_s)}, ${coding.rebuild_measured ? "measured" : "assumed"}`]
      .map((text) => element("td", "", text)));
}

function showDurability({ durability }) {
  if (!durability) {
    show("durability", empty("Not known."));
    return;
  }
  const { codings, suggestion } = durability;
  show("durability",
    wideTable("",
      element("tr", "", ["Policy", "An object", "All data", "Disks", "Rebuild rate"].map((name) => element("th", "", name))),
      codings.map((coding) => codingRow(coding, durability.min_nines))),
    element("p", "muted", `This assumes full disks, of which ${durability.loss_percent}% fail each year, ` +
      `independently, and are replaced within ${duration(durability.replace_s)}. A shard that loses most of its ` +
      `replicas at once is taken to lose the changes of its last ${duration(durability.replica_lag_s)}.`),
    suggestion && element("p", "", `${suggestion.coding} has ${suggestion.nines.toFixed(1)} nines`,
      sharesDisks(codings[0]) && " on separate disks,", " in no more space: ", element("code", "", suggestion.command)));
}

function classItem(sums) {
  const room = sums.coding ? `; room for ${size(sums.room_for_files)} of files as ${sums.coding}` : "";
  const hosts = sums.hosts_may_fail > 0 ? `, or its nodes on ${count(sums.hosts_may_fail, "host")}` : "";
  return task(sums.class,
    sums.spilling ? "spilling to the cold tier" : `${size(sums.raw_available)} of ${size(sums.raw_total)} free`,
    sums.raw_total > 0 ? 1 - sums.raw_available / sums.raw_total : undefined,
    `${sums.nodes_up} of ${sums.nodes} up; can still lose ${count(sums.nodes_may_fail, "node")}${hosts}${room}`);
}

function showClasses({ classes }) {
  show("classes", classes ? classes.map(classItem) : empty("Not known."));
}

// ------------------------------------------------------------------ charts

const charts = {
  throughput: new Chart(byId("throughput"), { written: 1, read: 2 }, rate,
    { fillGraph: true, labelsKMG2: true }),
  latency: new Chart(byId("latency"), { write: 4, read: 5, sync: 6, commit: 7 }, milliseconds),
  capacity: new Chart(byId("capacity"), { used: 1, total: 2 }, size,
    { labelsKMG2: true, series: { used: { fillGraph: true }, total: { strokePattern: [4, 4] } } }),
};

function describeTrend({ growth_per_day: growth, available } = {}) {
  if (growth === undefined) return "the trend needs an hour of data";
  if (Math.abs(growth) < 1) return "constant";
  const change = `${growth > 0 ? "+" : "−"}${size(Math.abs(growth))} a day`;
  const days = available / growth;
  return growth > 0 && days < 3650 ? `${change}, full in ${duration(days * 86400)}` : change;
}

// The y axis of an idle cluster would otherwise show fractions of a byte.
function atLeast(rows, columns, minimum) {
  const isIdle = rows.every((row) => columns.every((i) => row[i] < minimum));
  return { valueRange: [0, isIdle ? minimum : null] };
}

function showCharts({ activity, capacity, space }) {
  charts.throughput.draw(activity, atLeast(activity, [1, 2], 1024 * 1024));
  charts.latency.draw(activity, atLeast(activity, [4, 5, 6, 7], 1));
  charts.capacity.draw(capacity);
  show("trend", describeTrend(space));
}

function showMirrors({ mirrors }) {
  show("mirrors", mirrors && `${count(mirrors.count, "mirror")}, recovery point ${duration(mirrors.age_ms / 1000)} old`);
}

function ageCell(ms, isLate, failure) {
  return element("td", `state ${isLate || failure ? "warning" : ms === null ? "info" : "good"}`,
    (ms === null ? "never" : `${duration(ms / 1000)} ago`) + (failure ? ", failing" : isLate ? ", late" : ""));
}

function showBackups({ backups }) {
  show("backups", !backups ? empty("None known.") : wideTable("",
    element("tr", "", ["Directory", "Location", "Taken", "Verified"].map((name) => element("th", "", name))),
    backups.map((job) => element("tr", "", [job.path, job.location].map((text) => element("td", "", text)),
      ageCell(job.age_ms, job.late, job.failure),
      ageCell(job.verified_age_ms, job.verify_late, job.verify_failure)))));
}

// -------------------------------------------------------- usage and quotas

function quotaItem(quota) {
  const limits = [quota.bytes_limit && `${size(quota.bytes)} of ${size(quota.bytes_limit)}`,
    quota.files_limit && `${quota.files.toLocaleString("en")} of ${count(quota.files_limit, "file")}`];
  return task(`${capitalized(quota.kind)} ${quota.name}`, percent(quota.used_share), quota.used_share,
    limits.filter(Boolean).join(", "));
}

function showUsage({ space }) {
  const { largest_directories: largest = [], nearly_full_quotas: quotas = [] } = space ?? {};
  show("kept", space && `snapshots keep ${size(space.snapshots)} more, the trash ${size(space.trash)}`);
  show("largest", largest.length === 0 ? empty("None known.") : element("table", "",
    element("tr", "", element("th", "", "Directory"),
      ["Size", "Files"].map((name) => element("th", "number", name))),
    largest.map(({ path, bytes, files }) => element("tr", "", element("td", "", path),
      [size(bytes), files.toLocaleString("en")].map((text) => element("td", "number", text))))));
  show("quotas", quotas.length === 0 ? empty("None known.") : quotas.map(quotaItem));
}

// ------------------------------------------------------- mounts and events

function mountRow(mount) {
  const severity = { active: "good", unresponsive: "warning" }[mount.state] ?? "info";
  return element("tr", "",
    [{ s3: "S3 gateway", mount: "Mount" }[mount.kind] ?? "Client", mount.host, mount.location,
      mount.identity, mount.version].map((text) => element("td", "", text || "–")),
    element("td", `state ${severity}`, mount.state),
    [Math.round(mount.ops_per_s).toLocaleString("en"), rate(mount.written_bytes_per_s),
      rate(mount.read_bytes_per_s)].map((text) => element("td", "number", text)));
}

function showMounts({ mounts, mounts_error: error }) {
  if (!mounts?.length) {
    show("mounts", empty(error ? capitalized(error) : mounts ? "Nothing is mounted." : "Not known."));
    return;
  }
  const sorted = [...mounts].sort((a, b) => a.host.localeCompare(b.host) || a.id - b.id);
  show("mounts",
    error !== "" && element("p", "muted", `${capitalized(error)}. This is the last known list.`),
    wideTable(error ? "outdated" : "",
      element("tr", "",
        ["Kind", "Host", "Location", "Identity", "Version", "State"].map((name) => element("th", "", name)),
        ["Ops/s", "Written", "Read"].map((name) => element("th", "number", name))),
      sorted.map(mountRow)));
}

function showBuckets({ buckets }) {
  show("buckets", !buckets?.length ? empty(buckets ? "None." : "Not known.") : element("table", "",
    element("tr", "", element("th", "", "Name"), ["Size", "Files"].map((name) => element("th", "number", name))),
    buckets.map(({ path, bytes, files }) => element("tr", "", element("td", "", path),
      [size(bytes), files.toLocaleString("en")].map((text) => element("td", "number", text))))));
}

function showUsers({ s3_users: users }) {
  show("users", !users?.length ? empty(users ? "None." : "Not known.") : element("table", "",
    element("tr", "", ["Name", "Directory", "Access"].map((name) => element("th", "", name))),
    [...users].sort((a, b) => a.name.localeCompare(b.name)).map((user) => element("tr", "",
      [user.name, user.path, user.mode === "ro" ? "read-only" : "read and write"]
        .map((text) => element("td", "", text))))));
}

function showEvents({ events }) {
  show("events", events.length === 0 ? empty("None yet.")
    : [...events].reverse().map((event) => element("li", event.severity,
      element("time", "muted", time(event.time)), element("span", "", capitalized(event.text)))));
}

// ----------------------------------------------------------------- polling

function showState(state) {
  show("cluster", state.cluster && `cluster ${state.cluster} · policy ${state.policy}`);
  show("updated", `updated ${time(state.time)}`);
  for (const part of [showHealth, showFigures, showHosts, showWork, showDurability, showClasses, showCharts,
    showUsage, showMounts, showMirrors, showBackups, showBuckets, showUsers, showEvents]) {
    part(state);
  }
}

// An outdated verdict must not look like a current one.
function showStale(reason) {
  byId("stale").hidden = reason === undefined;
  document.querySelector("main").classList.toggle("outdated", reason !== undefined);
  if (reason !== undefined) {
    show("stale", `${reason} What this page shows is not current.`);
    document.title = "No data · Gabion";
  }
}

async function poll() {
  try {
    // A URL that contains a login would be refused by fetch().
    const url = new URL(`api/state${location.search}`, location.origin + location.pathname);
    const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (response.ok) {
      const age = Number(response.headers.get("Age"));
      showState(await response.json());
      showStale(age > STALE_S ? `The last sample was taken ${duration(age)} ago.` : undefined);
    } else {
      showStale((await response.text()).trim());
    }
  } catch (error) {
    showStale("There is no connection to gabion dashboard: check that it is running.");
    console.warn(error);
  }
  setTimeout(poll, POLL_MS);
}

poll();
