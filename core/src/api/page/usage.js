// Draws the busiest clients, prefixes and methods on the status page, and the last slow requests.

// The parts of a request's latency, in the order in which it passes them.
const LATENCY_PARTS = ["receive", "queue", "disk", "peers", "apply", "send"];

const rate = (value) => (value < 0.1 ? "<0.1" : value < 10 ? value.toFixed(1) : Math.round(value).toLocaleString("en"));

function busiest(title, rows) {
  const name = (row) => element("div", {}, element("code", {}, row.name), row.user ? " as " : "", element("b", {}, row.user ?? ""));
  const cells = (row) => [name(row), rate(row.requestsPerSecond), bytes(row.bytesPerSecond), milliseconds(row.meanMs)];
  if (!rows.length) return [];
  return [element("table", { class: "listing" }, ...listing([title, "Requests/s", "Traffic/s", "Latency"], rows.map(cells)))];
}

function throttled({ name, user, throttledRequests, requestsPerSecond }) {
  const ms = (1000 * throttledRequests) / requestsPerSecond;
  if (!(ms >= 1)) return [];
  const client = element("bdi", {}, user ? `${name} as ${user}` : name);
  return [element("p", {}, "Slowed down: ", client, `, by ${milliseconds(ms)} a request.`)];
}

function activity({ usage }) {
  if (!usage) return [];
  if (!usage.activity) return [element("p", { class: "quiet" }, "The members run with -trace-requests=false.")];
  const { seconds, clients, prefixes, methods } = usage.activity;
  const period = `the last ${duration(seconds * 1000)}`;
  if (!methods.length) return [element("p", { class: "quiet" }, `There were no requests in ${period}.`)];
  return [
    element("p", { class: "quiet" }, `Averages over ${period}, from a sample of the requests.`),
    ...busiest("Client", clients),
    ...clients.flatMap(throttled),
    ...busiest("Prefix", prefixes),
    ...busiest("Method", methods),
  ];
}

// Says whose requests are missing, and how to see them.
function withheld({ usage, usageWithheld, members }) {
  if (!usageWithheld.length) return [];
  if (!usage) return ["Only root may see prefixes and clients. ", element("a", { href: "?login" }, "Log in")];
  const names = members.filter(({ id }) => usageWithheld.includes(id)).map(label).join(", ");
  const command = element("code", {}, "quorate status --user root");
  return [`The requests of ${plain(names)} are missing, because auth is on. Open their pages, or run `, command, "."];
}

function slowRequest(request, { report, at }) {
  const parts = LATENCY_PARTS.map((name) => [name, request[`${name}Ms`]]);
  const notable = parts.filter(([, ms]) => ms >= request.totalMs / 20).sort((one, other) => other[1] - one[1]);
  const range = request.rangeEnd ? [" to ", element("code", {}, request.rangeEnd)] : [];
  const user = request.user ? [" as ", element("b", {}, request.user)] : [];
  return element(
    "li",
    {},
    element("div", { class: "request" }, element("b", {}, request.method), " ", element("code", {}, request.key), ...range),
    element("b", { class: "total" }, milliseconds(request.totalMs)),
    element(
      "div",
      { class: "quiet" },
      `${duration(new Date(at) - new Date(request.at))} ago at `,
      element("bdi", {}, memberName(report, request.member)),
      ` from ${request.client || "an unknown client"}`,
      ...user,
      `; ${bytes(request.requestBytes)} in, ${bytes(request.responseBytes)} out; `,
      element("span", { class: request.result === "OK" ? "" : "failed" }, request.result),
    ),
    element("div", { class: "quiet parts" }, notable.map(([name, ms]) => `${name} ${milliseconds(ms)}`).join(", ")),
  );
}
