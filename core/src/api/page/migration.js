// Draws the progress of a migration from etcd on the status page.

const SOFTWARE = { etcd: "etcd", quorate: "Quorate", unknown: "unknown" };

function lastMatch(member, { report, at }) {
  if (member.software !== "quorate" || !member.responds) return "–";
  if (!member.hashMatch) return "not since its start";
  const { peer, revision } = member.hashMatch;
  const age = duration(new Date(at) - new Date(member.hashMatch.at));
  return `${age} ago with ${memberName(report, peer)}, at revision ${revision}`;
}

function migration(data) {
  if (!data.report.migration) return [];
  const { members, nextStep } = data.report.migration;
  const moved = members.filter(({ software }) => software === "quorate").length;
  const rows = members.map((member) => [
    element("b", {}, member.name),
    `${SOFTWARE[member.software]} ${member.version}`.trim(),
    lastMatch(member, data),
  ]);
  return [
    element("p", {}, `Quorate runs on ${moved} of ${plural(members.length, "member")}. The way back to etcd is open.`),
    element("table", { class: "listing" }, ...listing(["", "Runs", "Hash last matched"], rows)),
    element("p", {}, element("b", {}, "Next step: "), `${nextStep.action}.`),
    element("code", { class: "command" }, nextStep.command),
  ];
}
