// Draws the history on the status page: recent metrics, leaders and member starts.

// The value that each chart plots for a time step. Bars show the maximum over all members.
const CHARTS = [
  {
    title: "Writes per second",
    of: (recent, at) => recent.committed[at] / recent.step,
    text: (value) => value.toFixed(value < 10 && value > 0 ? 1 : 0),
  },
  { title: "Request latency", of: (recent, at) => recent.answerMs[at], text: milliseconds },
  { title: "Disk sync latency", of: (recent, at) => recent.syncMs[at], text: milliseconds },
];
const STEPS = 120;

function chart({ title, of, text }, { report, recent, at }) {
  // All series end at the present; those of a recently started member are shorter.
  const steps = Array.from({ length: STEPS }, (_, step) =>
    Object.entries(recent).flatMap(([id, recent]) => {
      const value = of(recent, recent.committed.length - STEPS + step);
      return value == null || Number.isNaN(value) ? [] : [{ id, value }];
    }),
  );
  const highest = steps.map((values) => Math.max(0, ...values.map(({ value }) => value)));
  const top = Math.max(...highest, 0.001);
  const seconds = Object.values(recent)[0]?.step ?? 0;
  const bars = steps.flatMap((values, step) => {
    const height = highest[step] ? Math.max(2, (72 * highest[step]) / top) : 0;
    const time = new Date(new Date(at) - (STEPS - step) * seconds * 1000).toLocaleTimeString();
    const each = values.map(({ id, value }) => `\n${plain(memberName(report, id))}: ${text(value)}`);
    const tooltip = shape("title", {});
    tooltip.textContent = time + each.join("");
    return [
      shape("rect", { x: step * 3, y: 80 - height, width: 2.2, height }),
      shape("rect", { class: "reach", x: step * 3, y: 0, width: 3, height: 80 }, tooltip),
    ];
  });
  // The last value, if it is not older than a minute.
  const last = steps.slice(-12).findLast((values) => values.length);
  const now = last ? text(Math.max(...last.map(({ value }) => value))) : "–";
  const axis = ["10 min ago", top > 0.001 ? `highest ${text(top)}` : "", "now"];
  const size = { viewBox: `0 0 ${STEPS * 3} 80`, preserveAspectRatio: "none", role: "img", "aria-label": title };
  return element(
    "figure",
    {},
    element("figcaption", {}, element("span", { class: "quiet" }, title), element("b", {}, now)),
    shape("svg", size, ...bars),
    element("div", { class: "axis quiet" }, ...axis.map((tick) => element("span", {}, tick))),
  );
}

// An election without a reason had no witness, so it may be older than the members know.
const tenure = ({ seconds, reason }) => `${reason ? "" : "at least "}${duration(seconds * 1000)}`;

// Lists the periods with and without a leader, newest first.
function leadership({ report }) {
  const items = report.leadership.map(({ leader, term, since, seconds, ongoing, noQuorum, reason }) => {
    const length = leader ? tenure({ seconds, reason }) : duration(seconds * 1000);
    const start = new Date(since).toLocaleString();
    if (!leader) {
      const what = element("b", {}, noQuorum ? "No quorum" : "No leader");
      const when = element("div", { class: "quiet" }, `${ongoing ? "since" : "from"} ${start}`);
      return element("li", { class: ongoing ? "lost now" : "lost" }, what, ` for ${length}`, when);
    }
    const leads = ongoing && leader === report.leader;
    return element(
      "li",
      { class: leads ? "now" : "" },
      element("b", {}, memberName(report, leader)),
      leads ? ` has led for ${length}` : ongoing ? ` was elected ${length} ago` : ` led for ${length}`,
      element("div", { class: "quiet" }, `${start}, term ${term}`, reason ? `: ${reason}` : ""),
    );
  });
  // A member that has restarted does not know when the last leader was lost.
  const [last] = report.leadership;
  if (!report.leader && (!last || last.leader)) items.unshift(element("li", { class: "lost now" }, element("b", {}, "No leader")));
  return items;
}

// Lists how and why the members started. Members with the same start share an entry.
function starts({ report, at }) {
  const groups = new Map();
  for (const member of report.members) {
    const { start, started } = member.condition ?? {};
    if (!start?.decision) continue;
    const ago = duration(new Date(at) - new Date(started));
    const summary = `${start.decision}, ${ago} ago`;
    const key = JSON.stringify([summary, start.reasons]);
    if (!groups.has(key)) groups.set(key, { summary, reasons: start.reasons, names: [] });
    groups.get(key).names.push(label(member));
  }
  return [...groups.values()].map(({ summary, reasons, names }) => {
    const each = names.flatMap((name, at) => [at ? ", " : "", element("b", {}, name)]);
    const lines = reasons.map((reason) => element("div", { class: "quiet" }, withoutErrno(reason)));
    return element("li", {}, ...each, `: ${summary}`, ...lines);
  });
}
