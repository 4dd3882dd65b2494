// Draws the cluster map and the member table of the status page.

const responds = (member) => !["silent", "unstarted"].includes(member.role);

const shortened = (name) => (name.length > 16 ? `${name.slice(0, 15)}…` : name);

// Whether a member responds, but is the subject of a warning or an error.
const isUnhealthy = (report, member) =>
  responds(member) && report.findings.some(({ severity, what }) => severity !== "advice" && what.startsWith(`${label(member)} `));

const appearance = (report, member) => (isUnhealthy(report, member) ? "unhealthy" : member.role);

const MARKS = { unhealthy: "M0-8V2M0 7V8", leader: "M-7 1l5 5 9-11", silent: "M-5-5L5 5M5-5L-5 5" };

// Places the members on a ring, sorted by name, with the leader at the top.
function map(report) {
  const leader = report.members.find((member) => member.role === "leader");
  const first = leader ?? report.members[0];
  const others = report.members.filter((member) => member !== first).reverse();
  const members = first ? [first, ...others] : [];
  // The ring grows taller with the number of members.
  const radiusY = members.length > 1 ? 60 + 15 * Math.min(members.length, 8) : 0;
  const middle = radiusY + 50;
  const radiusX = radiusY && 105;
  const positions = members.map((member, at) => {
    const angle = (2 * Math.PI * at) / members.length - Math.PI / 2;
    return { member, x: 160 + radiusX * Math.cos(angle), y: middle + radiusY * Math.sin(angle) };
  });
  const bottom = Math.max(middle, ...positions.map(({ y }) => y)) + 55;
  document.getElementById("map").setAttribute("viewBox", `0 0 320 ${bottom.toFixed()}`);
  const links = positions.slice(1).map(({ member, x, y }) => {
    const [from] = positions;
    const time = responds(member) && member.networkMs != null ? milliseconds(member.networkMs) : "";
    return shape(
      "g",
      { class: `link ${member.role}` },
      shape("line", { x1: from.x, y1: from.y, x2: x, y2: y }),
      shape("text", { x: (from.x + x) / 2, y: (from.y + y) / 2 + 4 }, time),
    );
  });
  const nodes = positions.map(({ member, x, y }, at) => {
    const above = at === 0;
    const silent = member.heard ? "unreachable from here" : report.formed || member.url ? "unreachable" : "unknown";
    const known = report.formed && report.logs?.[member.id] !== null ? member.role : "waiting";
    const role = member.role === "silent" ? silent : known;
    return shape(
      "g",
      { class: appearance(report, member), transform: `translate(${x.toFixed(1)} ${y.toFixed(1)})` },
      shape("title", {}, label(member)),
      shape("circle", { r: 17 }),
      shape("path", { d: MARKS[appearance(report, member)] ?? "" }),
      shape("text", { y: above ? -38 : 34 }, shortened(label(member))),
      shape("text", { y: above ? -24 : 48, class: "role" }, role),
    );
  });
  const none = shape("text", { x: 160, y: middle + 5, class: "none" }, "no leader");
  return [...(leader ? links : [none]), ...nodes];
}

// The table's columns, each with the function that formats its cell.
const COLUMNS = {
  "Entries behind": (member) => member.behind?.toLocaleString("en") ?? (member.role === "silent" ? "unknown" : "–"),
  Disk: (member) => (member.illness === "DISK STALLED" ? "stalled" : milliseconds(member.diskMs)),
  Network: (member) => (member.role === "leader" ? "–" : milliseconds(member.networkMs)),
  "Free space": (member) => {
    const disks = member.condition?.disks ?? [];
    return bytes(disks.length ? Math.min(...disks.map((disk) => disk.free)) : null);
  },
  Release: (member) => member.release || "–",
};

function lastEntry(log) {
  if (!log) return log === null ? "no data" : "unknown";
  return `${log.index} of term ${log.term}${log.isNewest ? " (newest)" : ""}`;
}

function table(report) {
  // Without a quorum there is no lag, but it matters which member has the newest data.
  const { "Entries behind": _, ...others } = COLUMNS;
  const columns = report.logs ? { "Last entry": (member) => lastEntry(report.logs[member.id]), ...others } : COLUMNS;
  const titles = ["", ...Object.keys(columns)].map((name) => element("th", { class: "quiet" }, name));
  // Until a member has published its client URLs, only its peer URL is known.
  const address = ({ url, clientUrls, peerUrls }) =>
    clientUrls.includes(url) ? link(url) : element("span", {}, peerUrls[0] ?? "");
  const rows = report.members.map((member) =>
    element(
      "tr",
      { class: appearance(report, member) },
      element("td", {}, element("b", {}, label(member)), address(member)),
      ...Object.entries(columns).map(([name, of]) => element("td", { "data-name": name }, of(member))),
    ),
  );
  return [element("thead", {}, element("tr", {}, ...titles)), element("tbody", {}, ...rows)];
}

// Each member's leader priority, and its round trip to each peer.
function placement(report) {
  if (!report.placement) return [];
  const columns = [
    ["Priority", (it) => String(it.priority)],
    ...report.members.map((peer) => [`To ${label(peer)}`, (it) => milliseconds(it.roundTripsMs[peer.id])]),
  ];
  const titles = ["", ...columns.map(([name]) => name)].map((name) => element("th", { class: "quiet" }, name));
  const row = (member) =>
    element(
      "tr",
      { class: appearance(report, member) },
      element("td", {}, element("b", {}, label(member))),
      ...columns.map(([name, of]) => element("td", { "data-name": name }, of(report.placement[member.id]))),
    );
  const rows = report.members.filter(({ id }) => report.placement[id]).map(row);
  return [element("thead", {}, element("tr", {}, ...titles)), element("tbody", {}, ...rows)];
}
