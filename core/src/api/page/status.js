// Polls the report while the status page is visible, and draws it.

const POLL_INTERVAL_MS = 4000;
const ICONS = { good: "M13 25l8 8 15-17", warning: "M24 13v15m0 6v1", bad: "M16 16l16 16m0-16L16 32" };

// Returns the CSS class, the headline and the summary of the cluster state.
function summarize({ report }) {
  const present = report.members.filter((member) => responds(member) || member.heard).length;
  const all = report.members.length;
  const reached = all ? `${present} of ${plural(all, "member")} reachable. ` : "";
  if (all && report.headline.endsWith("unknown")) return ["warning", report.headline, ""];
  if (!report.formed) return ["warning", "The cluster has not formed yet", reached];
  const needed = Math.floor(report.members.filter((member) => member.votes).length / 2) + 1;
  const hasError = report.findings.some(({ severity }) => severity === "error");
  if (!report.leader || (hasError && present < needed)) return ["bad", report.headline, `${reached}Writes need ${needed}.`];
  const leader = plain(memberName(report, report.leader));
  const [last] = report.leadership;
  const leads = last?.leader === report.leader ? `${leader} has led for ${tenure(last)}.` : `${leader} leads.`;
  return [hasError ? "bad" : report.well ? "good" : "warning", report.headline, reached + leads];
}

function draw(data) {
  const { report, asked, at } = data;
  const [state, headline, summary] = summarize(data);
  document.title = `${headline} – Quorate`;
  document.getElementById("state").className = `state ${state}`;
  const ring = shape("circle", { cx: 24, cy: 24, r: 21 });
  const sign = shape("path", { d: ICONS[state] });
  update(
    "state",
    shape("svg", { viewBox: "0 0 48 48", "aria-hidden": "true" }, ring, sign),
    element("div", {}, element("h1", {}, headline), element("p", {}, summary)),
  );
  const finding = ({ severity, what, remedy }) =>
    element(
      "li",
      { class: severity },
      element("b", {}, sentence(report, what)),
      element("div", {}, ...(remedy ? withFlags(sentence(report, remedy)) : [])),
    );
  // Advice goes below the members, so that it does not push the capacity out of sight.
  const isAdvice = ({ severity }) => severity === "advice";
  update("findings", ...report.findings.filter((found) => !isAdvice(found)).map(finding));
  update("advice", ...report.findings.filter(isAdvice).map(finding));
  update("move", ...migration(data));
  update("store", ...(report.capacity ? capacity(report.capacity) : []));
  update("prefixes", ...largestPrefixes(report));
  update("map", ...map(report));
  update("members", ...table(report));
  update("placement", ...placement(report));
  update("charts", ...CHARTS.map((kind) => chart(kind, data)));
  update("activity", ...activity(report));
  update("withheld", ...withheld(report));
  const slow = report.usage?.slowRequests ?? [];
  update("slow", ...slow.map((request) => slowRequest(request, data)));
  update("leaders", ...leadership(data));
  update("starts", ...starts(data));
  const time = new Date(at).toLocaleTimeString();
  const cluster = report.clusterId ? ` Cluster ${plain(report.clusterId)}.` : "";
  update(
    "footer",
    `${plain(memberName(report, asked))} queried the members at ${time}.${cluster} `,
    element("code", {}, "quorate status"),
    " shows the same in a terminal.",
  );
  document.getElementById("migration").hidden = !report.migration;
  document.getElementById("capacity").hidden = !report.formed || !report.capacity;
  document.getElementById("minutes").hidden = !report.formed;
  document.getElementById("busiest").hidden = !report.formed;
  document.getElementById("slowest").hidden = !slow.length;
  document.getElementById("facts").hidden = false;
}

// Capitalizes and punctuates a message. A leading member name keeps its case.
function sentence(report, message) {
  const text = withoutErrno(message);
  const startsWithName = report.members.some((member) => text.startsWith(label(member)));
  const first = startsWithName ? text.charAt(0) : text.charAt(0).toUpperCase();
  return `${first}${text.slice(1)}${/[.!?]$/.test(text) ? "" : "."}`;
}

// Marks the flags in a text, so that a line does not break at their dashes.
const withFlags = (text) =>
  text.split(/(?<=[ (])(--?[a-z][a-z0-9-]*)/).map((part, at) => (at % 2 ? element("code", { class: "flag" }, part) : part));

// Shows why the page is stale. An empty cause clears the notice.
function showError(cause) {
  document.body.classList.toggle("stale", Boolean(cause));
  document.getElementById("lost").hidden = !cause;
  document.getElementById("lost").textContent = cause;
}

let loading = false;
let timer;

async function refresh() {
  clearTimeout(timer);
  if (loading || document.hidden) return;
  loading = true;
  try {
    const response = await fetch("quorate/status", { signal: AbortSignal.timeout(15000) });
    if (!response.ok) throw new Error(`unexpected status ${response.status}`);
    draw(await response.json());
    showError("");
  } catch (error) {
    showError(`Cannot load the status: ${error.message}. The data below may be stale.`);
  }
  loading = false;
  timer = setTimeout(refresh, POLL_INTERVAL_MS);
}

document.addEventListener("visibilitychange", refresh);
refresh();
