// Polls /api/state (ctl/dashboard/view.c) and shows it.
import { Chart } from "./charts.js";
import {
  capitalized, count, duration, element, milliseconds, percent, rate, size, time,
} from "./format.js";

const POLL_MS = 2000;
const TIMEOUT_MS = 10000;
const STALE_S = 45; // the server samples every 10 s at least, and waits for hung nodes
const NEARLY_FULL = 0.9;
const SHORT_LENGTH = 10; // of a text that is never broken within a word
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

function cell(text, className = "") {
  return element("td", `${className} ${text.length > SHORT_LENGTH ? "long" : ""}`, text);
}

function numberCell(text) {
  return element("td", "number", text);
}

// A row is an array of cells or texts. A heading is aligned like the cell below it.
function table(headings, rows) {
  const cells = rows.map((row) => row.map((item) => (item instanceof Node ? item : cell(item))));
  return element("table", "",
    element("tr", "", headings.map((name, i) =>
      element("th", cells[0]?.[i].classList.contains("number") ? "number" : "", name))),
    cells.map((row) => element("tr", "", row)));
}

// A table that is too wide for a narrow card. There, each cell is a line with the heading of its column.
function wideTable(headings, rows) {
  const result = table(headings, rows);
  result.className = "stacks";
  for (const item of result.querySelectorAll("td")) item.dataset.heading = headings[item.cellIndex];
  return result;
}

function empty(text) {
  return element("p", "empty", text);
}

// The end of a list that the server has shortened.
function rest({ rows, count: n }, noun, command) {
  return n > rows.length && empty(`${command} lists ${count(n - rows.length, `more ${noun}`)}.`);
}

// Show a reading (ctl/dashboard/readings.h), and mark it unless it is current and exact. `describe`
// turns its value into elements, and is not called for an unknown one.
function showReading(id, state, name, describe) {
  const { time: taken, failure, is_estimate: isEstimate } = state.readings?.[name] ?? { failure: state.reasons };
  if (state[name] == null) {
    show(id, empty(failure ? `Unknown: ${failure}.` : "Unknown."));
    return;
  }
  show(id,
    failure !== "" && element("p", "mark", `Old, from ${time(taken)}: ${failure}.`),
    isEstimate && element("p", "mark", "An estimate, from incomplete data."),
    element("div", failure !== "" ? "outdated" : "", ...[describe(state[name], taken)].flat()));
}

const isReachable = (state) => state.nodes?.some((node) => node.up) ?? false;

// ------------------------------------------------------------------ health

function adviceItem({ severity, problem, action, commands }) {
  return element("li", severity,
    sign(severity),
    element("div", "",
      element("h3", "", capitalized(problem)),
      action !== "" && element("p", "", capitalized(action).replace(/\.?$/, "."))),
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

function figure(value, detail = "", severity = "") {
  return element("div", severity, element("strong", "", value), element("div", "muted", detail));
}

function nodesFigure({ nodes }) {
  const hosts = groupBy(nodes, "host");
  const nUp = nodes.filter((node) => node.up).length;
  const nHostsUp = hosts.filter(([, members]) => members.some((node) => node.up)).length;
  return figure(`${nUp} of ${nodes.length}`,
    `on ${nHostsUp} of ${count(hosts.length, "host")}`,
    nodes.some((node) => NODE_SEVERITIES[node.state] === "critical") ? "warning" : "");
}

function toleranceFigure(state) {
  const n = Math.max(state.losable_nodes, 0);
  const domains = [[state.losable_hosts, "host"], [state.losable_zones, "zone"]]
    .filter(([nLosable]) => nLosable > 0).map((domain) => `or ${count(...domain)}`);
  return figure(n > 0 ? count(n, "node") : "no node",
    domains.length > 0 ? domains.join(", ") : "and no whole host",
    n > 0 ? "" : "critical");
}

function spaceFigure({ total, available }) {
  const used = (total - available) / Math.max(total, 1);
  const severity = used >= NEARLY_FULL ? "warning" : undefined;
  return figure(`${size(available)} free`,
    [`${percent(used)} of ${size(total)} used`, bar(used, severity)], severity);
}

function loadFigure({ activity }) {
  const [, written, read, commits] = activity.at(-1) ?? [];
  return written == null
    ? empty("Unknown: it needs two samples.")
    : figure(rate(written + read), `${count(Math.round(commits), "metadata commit")}/s`);
}

function clientsFigure(mounts) {
  const nGateways = mounts.filter((mount) => mount.kind === "s3").length;
  return figure(count(mounts.length - nGateways, "mount"), `and ${count(nGateways, "S3 gateway")}`);
}

function showFigures(state) {
  const unknown = () => empty(`Unknown: ${state.reasons}.`);
  show("nodes", state.nodes ? nodesFigure(state) : unknown());
  show("tolerance", isReachable(state) ? toleranceFigure(state) : unknown());
  showReading("space", state, "space", spaceFigure);
  show("load", isReachable(state) ? loadFigure(state) : unknown());
  showReading("clients", state, "mounts", clientsFigure);
}

// --------------------------------------------------------- hosts and disks

function disk(node) {
  const used = node.up && node.total > 0 ? (node.total - node.available) / node.total : 0;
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
  const others = groups.filter((group) => !kept.includes(group));
  const othersName = kept.length > 0 ? count(others.length, "other") : `All ${others.length}`;
  const rows = others.length > 0 ? [...kept, [othersName, others.flatMap(([, nodes]) => nodes)]] : kept;
  return element("div", "totals", wideTable([title, "Disks up", "Stored", "Traffic", "Problems"],
    rows.map(([name, nodes]) => {
      const nUp = sum(nodes, "up");
      const known = (text) => (nUp === 0 ? "unknown" : nUp < nodes.length ? `at least ${text}` : text);
      return [name || "None",
        ...[`${nUp} of ${nodes.length}`, known(size(sum(nodes, "used"))),
          known(rate(sum(nodes, "written_per_s") + sum(nodes, "read_per_s")))].map(numberCell),
        cell(`${sum(nodes, "problem")}`, `number state ${sum(nodes, "problem") > 0 ? "warning" : "good"}`)];
    })));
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
function task(name, summary, fraction, detail, severity) {
  return element("div", `task ${severity ?? ""}`,
    element("div", "title", element("h3", "", name), element("span", "", summary)),
    fraction !== undefined && bar(fraction, severity),
    detail && element("div", "muted", detail));
}

function timeLeft(seconds) {
  return seconds > 0 ? `about ${duration(seconds)} left` : "estimating the time left";
}

const hasLeaders = (shards) => shards.every((shard) => shard.leader !== 0);

// The cluster has one queue for missing and for misplaced blocks.
function repairTasks({ repair, shards }) {
  const names = repair.rebalancing ? ["Rebalance", "Repair"] : ["Repair", "Rebalance"];
  const isKnown = hasLeaders(shards);
  if (repair.objects === 0) {
    const summary = !isKnown ? "unknown" : repair.unchecked_shards > 0 ? "checking blocks" : "idle";
    return [task("Repair", summary), task("Rebalance", isKnown ? "idle" : "unknown")];
  }
  const queue = `${isKnown ? "" : "at least "}${count(repair.objects, "object")} queued, ${rate(repair.bytes_per_s)}`;
  return [
    repair.waiting_for !== "" ? task(names[0], `waiting for ${repair.waiting_for}`, undefined, queue)
      : task(names[0], timeLeft(repair.left_s), repair.done, `${percent(repair.done)} done, ${queue}`),
    task(names[1], !isKnown ? "unknown" : repair.rebalancing ? "idle" : "part of the repair"),
  ];
}

function conversionTask({ repair, shards }) {
  const isKnown = hasLeaders(shards);
  if (repair.narrow_bytes === 0) return task("Conversion", isKnown ? "idle" : "unknown");
  return task("Conversion", `${isKnown ? "" : "at least "}${size(repair.narrow_bytes)} to convert`, undefined,
    "From a narrower code to that of the policy" +
    (repair.absent > 0 || repair.nodes_needed > 0 ? ", once enough nodes are up" : ""));
}

function scrubTask({ scrub, nodes, time: now }) {
  if (scrub.nodes > 0) {
    const done = scrub.done / scrub.total;
    return task("Scrub", timeLeft(scrub.left_s), done,
      `${percent(done)} of ${size(scrub.total)} verified, on ${count(scrub.nodes, "node")}`);
  }
  const ends = nodes.map((node) => node.scrubbed).filter((end) => end !== null);
  if (ends.length === 0) return task("Scrub", "unknown");
  const oldest = Math.min(...ends);
  const nUnknown = nodes.length - ends.length;
  const which = nUnknown > 0 ? `Unknown for ${count(nUnknown, "disk")}; the rest` : "All disks";
  return task("Scrub", scrub.period_s > 0 ? "idle" : "off", undefined, oldest > 0
    ? `${which} verified within the last ${duration(Math.max(now - oldest, 1))}`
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
  show("work", isReachable(state)
    ? [...repairTasks(state), conversionTask(state), scrubTask(state), shardsTask(state)]
    : empty(`Unknown: ${state.reasons}.`));
}

// -------------------------------------------------- durability and classes

const sharesDisks = (coding) => coding.nines_on_separate_disks > coding.nines + 0.1;

function codingRow(coding, goal) {
  return [coding.coding,
    cell(coding.nines.toFixed(1) +
      (sharesDisks(coding) ? ` (${coding.nines_on_separate_disks.toFixed(1)} if no nodes shared a filesystem)` : ""),
    coding.nines < goal ? "state warning" : ""),
    coding.all_data_nines.toFixed(1), `${coding.disks} of up to ${size(coding.disk_bytes)}`,
    `${rate(coding.rebuild_bytes_per_s)}, ${coding.rebuild_measured ? "measured" : "assumed"}`];
}

function describeDurability(durability) {
  const { codings, suggestion } = durability;
  return [
    wideTable(["Policy", "An object", "All data", "Disks", "Rebuild rate"],
      codings.map((coding) => codingRow(coding, durability.min_nines))),
    element("p", "muted", `This assumes full disks, of which ${durability.loss_percent}% fail each year, ` +
      `independently, and are replaced within ${duration(durability.replace_s)}. A shard that loses most of its ` +
      `replicas at once is taken to lose the changes of its last ${duration(durability.replica_lag_s)}.`),
    suggestion && element("p", "", `${suggestion.coding} has ${suggestion.nines.toFixed(1)} nines`,
      sharesDisks(codings[0]) && " on separate disks,", " in no more space: ", element("code", "", suggestion.command)),
  ];
}

function classItem(sums) {
  if (sums.nodes_up === 0) return task(sums.class, "unknown", undefined, `0 of ${sums.nodes} up`);
  const room = sums.coding ? `; room for ${size(sums.room_for_files)} of files as ${sums.coding}` : "";
  const hosts = sums.hosts_may_fail > 0 ? `, or its nodes on ${count(sums.hosts_may_fail, "host")}` : "";
  return task(sums.class,
    sums.spilling ? "spilling to the cold tier" : `${size(sums.raw_available)} of ${size(sums.raw_total)} free`,
    sums.raw_total > 0 ? 1 - sums.raw_available / sums.raw_total : undefined,
    `${sums.nodes_up} of ${sums.nodes} up; can still lose ${count(sums.nodes_may_fail, "node")}${hosts}${room}`);
}

// ------------------------------------------------------------------ charts

const charts = {
  throughput: new Chart(byId("throughput"), { written: 1, read: 2 }, rate,
    { fillGraph: true, labelsKMG2: true }),
  latency: new Chart(byId("latency"), { write: 4, read: 5, sync: 6, commit: 7 }, milliseconds),
  capacity: new Chart(byId("capacity"), { used: 1, total: 2 }, size,
    { labelsKMG2: true, series: { used: { fillGraph: true }, total: { strokePattern: [4, 4] } } }),
};

function describeTrend({ growth_per_day: growth, space, readings }) {
  if (readings?.space.failure !== "") return "old: the current figures are unknown";
  if (readings.space.is_estimate) return "an estimate, from incomplete data";
  if (growth === undefined) return "the trend needs an hour of data";
  if (Math.abs(growth) < 1) return "constant";
  const change = `${growth > 0 ? "+" : "−"}${size(Math.abs(growth))} a day`;
  const days = space.available / growth;
  return growth > 0 && days < 3650 ? `${change}, full in ${duration(days * 86400)}` : change;
}

// The y axis of an idle cluster would otherwise show fractions of a byte.
function atLeast(rows, columns, minimum) {
  const isIdle = rows.every((row) => columns.every((i) => row[i] < minimum));
  return { valueRange: [0, isIdle ? minimum : null] };
}

function showCharts(state) {
  const { activity, capacity } = state;
  charts.throughput.draw(activity, atLeast(activity, [1, 2], 1024 * 1024));
  charts.latency.draw(activity, atLeast(activity, [4, 5, 6, 7], 1));
  charts.capacity.draw(capacity);
  show("trend", describeTrend(state));
}

// ------------------------------------------------------------ uses of space

function describeAccounts({ lines }, taken) {
  return [
    table(["Account", "Size", "Freed"],
      lines.map(({ name, bytes, remedy }) => [name, numberCell(size(bytes)), remedy ?? ""])),
    element("p", "muted", `Examined at ${time(taken)}.`),
  ];
}

function describeKept({ snapshots, snapshots_for_files: forFiles }, taken) {
  return element("p", "", `Deleting all snapshots frees ${size(forFiles)} for files, or ${size(snapshots)} on the disks `,
    element("small", "", `as of ${time(taken)}`));
}

function snapshotRow({ path, name, created_ms: createdMs, scheduled, holds, locked_until_ms: lockedMs }, now) {
  const notes = [scheduled && "scheduled", lockedMs > now * 1000 && `locked until ${time(lockedMs / 1000)}`,
    ...holds.map((hold) => `hold: ${hold}`)];
  return [path, name, time(createdMs / 1000), notes.filter(Boolean).join(", ") || "–"];
}

function describeSnapshots(list, taken) {
  return list.count === 0 ? empty("None.") : [
    wideTable(["Directory", "Name", "Taken", "Notes"], list.rows.map((row) => snapshotRow(row, taken))),
    rest(list, "snapshot", "gabion snapshot list"),
  ];
}

function quotaItem(quota, warningShare) {
  const limits = [quota.bytes_limit && `${size(quota.bytes)} of ${size(quota.bytes_limit)}`,
    quota.files_limit && `${quota.files.toLocaleString("en")} of ${count(quota.files_limit, "file")}`];
  return task(`${capitalized(quota.kind)} ${quota.name}`, percent(quota.used_share), quota.used_share,
    limits.filter(Boolean).join(", "), quota.used_share >= warningShare ? "warning" : undefined);
}

function describeQuotas(list) {
  return list.count === 0 ? empty("None.")
    : [...list.rows.map((quota) => quotaItem(quota, list.warning_share)), rest(list, "quota", "gabion quota list")];
}

function describeDirectories(directories) {
  return directories.length === 0 ? empty("None.") : table(["Name", "Size", "Files"],
    directories.map(({ path, bytes, files }) => [path, ...[size(bytes), files.toLocaleString("en")].map(numberCell)]));
}

// ----------------------------------------------- backups, clients and events

function ageCell(ms, isLate, failure) {
  return cell((ms === null ? "never" : `${duration(ms / 1000)} ago`) + (failure ? ", failing" : isLate ? ", late" : ""),
    `state ${isLate || failure ? "warning" : ms === null ? "info" : "good"}`);
}

function describeBackups({ backups, mirrors }) {
  return !backups && !mirrors ? empty("None.") : [
    mirrors && element("p", "", `${count(mirrors.count, "mirror")}, recovery point ${duration(mirrors.age_ms / 1000)} old`),
    backups && wideTable(["Directory", "Location", "Taken", "Verified"], backups.map((job) => [job.path, job.location,
      ageCell(job.age_ms, job.late, job.failure), ageCell(job.verified_age_ms, job.verify_late, job.verify_failure)])),
  ];
}

function mountRow(mount) {
  const severity = { active: "good", unresponsive: "warning" }[mount.state] ?? "info";
  return [{ s3: "S3 gateway", mount: "Mount" }[mount.kind] ?? "Client",
    ...[mount.host, mount.location, mount.identity, mount.version].map((text) => text || "–"),
    cell(mount.state, `state ${severity}`),
    ...[Math.round(mount.ops_per_s).toLocaleString("en"), rate(mount.written_bytes_per_s),
      rate(mount.read_bytes_per_s)].map(numberCell)];
}

function describeMounts(mounts) {
  return mounts.length === 0 ? empty("Nothing is mounted.")
    : wideTable(["Kind", "Host", "Location", "Identity", "Version", "State", "Ops/s", "Written", "Read"],
      mounts.toSorted((a, b) => a.host.localeCompare(b.host) || a.id - b.id).map(mountRow));
}

function describeUsers(users) {
  return users.length === 0 ? empty("None.") : table(["Name", "Directory", "Access"],
    users.toSorted((a, b) => a.name.localeCompare(b.name))
      .map((user) => [user.name, user.path, user.mode === "ro" ? "read-only" : "read and write"]));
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
  for (const part of [showHealth, showFigures, showHosts, showWork, showCharts, showEvents]) part(state);
  showReading("durability", state, "durability", describeDurability);
  showReading("classes", state, "classes", (classes) => classes.map(classItem));
  showReading("mounts", state, "mounts", describeMounts);
  showReading("accounts", state, "accounts", describeAccounts);
  showReading("quotas", state, "quotas", describeQuotas);
  showReading("kept", state, "accounts", describeKept);
  byId("kept").hidden = !state.snapshots?.count || !state.accounts;
  showReading("snapshots", state, "snapshots", describeSnapshots);
  showReading("largest", state, "largest", describeDirectories);
  showReading("buckets", state, "buckets", describeDirectories);
  showReading("users", state, "s3_users", describeUsers);
  showReading("backups", state, "backups", describeBackups);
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
    // A page in the background keeps its title current, but causes no further queries.
    const headers = document.hidden ? { "Gabion-Hidden": "1" } : {};
    const response = await fetch(url, { headers, signal: AbortSignal.timeout(TIMEOUT_MS) });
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

// The cards are never replaced, so they keep the focus, and the arrow keys scroll the one that has it.
for (const card of document.querySelectorAll(".card")) {
  card.tabIndex = 0;
  card.ariaLabel ??= card.querySelector("h2").firstChild.textContent.trim();
}
poll();
