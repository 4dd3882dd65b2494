// Draws the capacity of the store on the status page: size, growth and the largest prefixes.

const percentOf = (part, whole) => (100 * part) / Math.max(1, whole);

// Draws a horizontal bar. Each part is a CSS class and a percentage of the width.
function bar(name, parts) {
  let x = 0;
  const rectangles = parts.map(([kind, percent]) => {
    const width = percent > 0 ? Math.min(Math.max(percent, 0.4), 100 - x) : 0;
    x += width;
    return shape("rect", { class: kind, x: x - width, y: 0, width, height: 1 });
  });
  const size = { viewBox: "0 0 100 1", preserveAspectRatio: "none" };
  return shape("svg", { class: "bar", role: "img", "aria-label": name, ...size }, ...rectangles);
}

const fact = (name, value, kind = "") =>
  element("div", {}, element("dt", { class: `quiet ${kind}` }, name), element("dd", {}, value));

function growthText(growth) {
  if (!growth) return "not known yet";
  const change = growth.bytes ? `${growth.bytes > 0 ? "+" : "−"}${bytes(Math.abs(growth.bytes))}` : "none";
  return `${change} in ${duration(growth.seconds * 1000)}`;
}

function outlookText({ full, growth, secondsUntilFull }) {
  if (full) return "now: it refuses writes";
  if (secondsUntilFull != null) return `in ${duration(secondsUntilFull * 1000)} at this rate`;
  return growth ? "not within a year at this rate" : "not known yet";
}

function capacity(store) {
  const { quota, liveBytes, memoryBytes, memoryLimit } = store;
  const used = quota ? percentOf(store.bytes, quota) : 0;
  const inMemory = memoryLimit ? percentOf(memoryBytes, memoryLimit) : 0;
  const state = store.full ? "bad" : Math.max(used, inMemory) >= 80 ? "warning" : "";
  const live = liveBytes ?? store.bytes;
  const history = store.bytes - live;
  const scale = Math.max(quota ?? 0, store.bytes);
  const limit = quota ? ` of the quota of ${bytes(quota)} (${Math.floor(used)} %)` : ", without a quota";
  // The memory limit matters only if the store reaches it before the quota.
  const memory = `${bytes(memoryBytes)} of ${bytes(memoryLimit)} (${Math.floor(inMemory)} %)`;
  // etcd and earlier releases report only the size.
  const facts = liveBytes == null ? [] : [
    fact("Live data", bytes(live), "live"),
    fact("History", bytes(history), "history"),
    fact("Growth", growthText(store.growth)),
    fact("Full", outlookText(store)),
    ...(Math.floor(inMemory) > used ? [fact("In memory", memory)] : []),
  ];
  return [
    element("p", { class: `size ${state}` }, element("b", {}, bytes(store.bytes)), limit),
    bar("The used share of the quota", [["live", percentOf(live, scale)], ["history", percentOf(history, scale)]]),
    element("dl", {}, ...facts),
  ];
}

function largestPrefixes({ usage, capacity }) {
  const prefixes = usage?.largestPrefixes ?? [];
  const whole = Math.max(capacity?.bytes ?? 0, prefixes[0]?.bytes ?? 0);
  const rows = prefixes.map(({ prefix, bytes: size, historyBytes }) => [
    element(
      "div",
      {},
      element("code", {}, prefix),
      bar("The share of the store", [["live", percentOf(size - historyBytes, whole)], ["history", percentOf(historyBytes, whole)]]),
    ),
    bytes(size),
    bytes(historyBytes),
  ]);
  return rows.length ? listing(["Largest prefixes", "Size", "History"], rows) : [];
}
