// Numbers and times as text, and the construction of elements.

// Create an element. Strings among the children become text nodes, so nothing from the cluster is
// ever parsed as HTML. Children that are null, undefined or false are skipped.
export function element(tag, className, ...children) {
  const node = document.createElement(tag);
  if (className) node.className = className;
  node.append(...children.flat().filter((child) => child != null && child !== false));
  return node;
}

// As size_text() of the commands, whose printf() rounds a half to the even digit.
const DECIMALS = [0, 1, 2].map((n) => new Intl.NumberFormat("en",
  { minimumFractionDigits: n, maximumFractionDigits: n, roundingMode: "halfEven" }));

function threeDigits(value) {
  return DECIMALS[value >= 99.95 || value === 0 ? 0 : value >= 9.995 ? 1 : 2].format(value);
}

export function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
  let unit = 0;
  for (; Math.abs(bytes) >= 999.5 && unit < units.length - 1; unit++) bytes /= 1024;
  return `${unit === 0 ? Math.round(bytes) : threeDigits(bytes)} ${units[unit]}`;
}

export function rate(bytesPerSecond) {
  return `${size(bytesPerSecond)}/s`;
}

export function milliseconds(ms) {
  return ms >= 999.5 ? `${threeDigits(ms / 1000)} s` : `${threeDigits(ms)} ms`;
}

export function count(n, noun) {
  return `${n.toLocaleString("en")} ${noun}${n === 1 ? "" : "s"}`;
}

export function duration(seconds) {
  const units = [["year", 365 * 86400], ["day", 86400], ["hour", 3600], ["minute", 60]];
  const [name, length] = units.find(([, s]) => seconds >= 2 * s) ?? ["second", 1];
  return count(Math.round(seconds / length), name);
}

// As percent_text() of the commands.
export function percent(fraction) {
  return `${Math.floor(fraction * 100 + 1e-9)}%`;
}

// The local time of day, after the date if that is not today.
export function time(seconds) {
  const date = new Date(seconds * 1000);
  const clock = date.toLocaleTimeString("en-GB");
  const year = date.getFullYear() === new Date().getFullYear() ? undefined : "numeric";
  return date.toDateString() === new Date().toDateString()
    ? clock
    : `${date.toLocaleDateString("en-GB", { day: "numeric", month: "short", year })} ${clock.slice(0, 5)}`;
}

export function capitalized(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
