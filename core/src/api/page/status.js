// Polls the report while the status page is visible, and draws it.

const POLL_INTERVAL_MS = 4000;
const ICONS = { good: "M13 25l8 8 15-17", warning: "M24 13v15m0 6v1", bad: "M16 16l16 16m0-16L16 32" };

// Returns the CSS class, the headline and the summary of the cluster state.
function summarize({ report, at }) {
  const present = report.members.filter((member) => responds(member) || member.heard).length;
  const all = report.members.length;
  const reached = all ? `${present} of ${plural(all, "member")} answer${present === 1 ? "s" : ""}. ` : "";
  if (!report.formed) return ["warning", "The cluster has not formed yet", reached];
  if (report.findings.some(({ severity }) => severity === "error")) {
    const voters = report.members.filter((member) => member.votes).length;
    return ["bad", "The cluster does not work", `${reached}Writes need ${Math.floor(voters / 2) + 1}.`];
  }
  const leader = plain(memberName(report, report.leader));
  const since = report.election && duration(new Date(at) - new Date(report.election.at));
  const leads = since ? `${leader} has led for ${since}.` : `${leader} leads.`;
  if (report.well) return ["good", "The cluster is healthy", reached + leads];
  return ["warning", "The cluster works, but needs attention", reached + leads];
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
      element("div", {}, sentence(report, remedy)),
    );
  update("findings", ...report.findings.map(finding));
  update("map", ...map(report));
  update("members", ...table(report));
  update("charts", ...CHARTS.map((kind) => chart(kind, data)));
  update("elections", ...elections(data));
  update("starts", ...starts(data));
  const time = new Date(at).toLocaleTimeString();
  const cluster = report.clusterId ? ` Cluster ${plain(report.clusterId)}.` : "";
  update(
    "footer",
    `${plain(memberName(report, asked))} asked the members at ${time}.${cluster} `,
    element("code", {}, "quorate ctl status"),
    " shows the same in a terminal.",
  );
  document.getElementById("minutes").hidden = !report.formed;
  document.getElementById("facts").hidden = false;
}

// Capitalizes and punctuates a message. A leading member name keeps its case.
function sentence(report, message) {
  const text = withoutErrno(message);
  const startsWithName = report.members.some((member) => text.startsWith(label(member)));
  const first = startsWithName ? text.charAt(0) : text.charAt(0).toUpperCase();
  return `${first}${text.slice(1)}${/[.!?]$/.test(text) ? "" : "."}`;
}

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
    if (!response.ok) throw new Error(`it answered with status ${response.status}`);
    draw(await response.json());
    showError("");
  } catch (error) {
    showError(`This member gives no report: ${error.message}. What is below may be old.`);
  }
  loading = false;
  timer = setTimeout(refresh, POLL_INTERVAL_MS);
}

document.addEventListener("visibilitychange", refresh);
refresh();
