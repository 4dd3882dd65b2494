// DOM and formatting helpers for the status page.
//
// Names, URLs and error messages are untrusted. They only become text nodes; no HTML is parsed.

// Control, invisible and bidirectional override characters.
const UNSAFE_CHARACTERS = /[\u0000-\u001f\u007f-\u009f\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/g;

const plain = (text) => String(text).replace(UNSAFE_CHARACTERS, "\ufffd");

function populate(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children.map((child) => (child instanceof Node ? child : plain(child))));
  return node;
}

// Creates an HTML element. Children that are not DOM nodes become text.
const element = (name, attributes, ...children) =>
  populate(document.createElement(name), attributes, children);

// Creates an SVG element.
const shape = (name, attributes, ...children) =>
  populate(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);

// Replaces an element's children only if they differ, so that a text selection survives.
function update(id, ...children) {
  const old = document.getElementById(id);
  const fresh = old.cloneNode(false);
  fresh.append(...children);
  if (!fresh.isEqualNode(old)) old.replaceChildren(...fresh.childNodes);
}

// Links to another member's page. URLs other than HTTP and HTTPS stay text.
function link(url) {
  const parsed = URL.canParse(url) ? new URL(url) : { protocol: "" };
  if (!["http:", "https:"].includes(parsed.protocol)) return element("span", {}, url);
  return element("a", { href: parsed.href, rel: "noreferrer", title: plain(url) }, url);
}

// Creates the head and body of a table. Each row is a list of cells.
function listing(titles, rows) {
  const head = element("tr", {}, ...titles.map((title) => element("th", { class: "quiet" }, title)));
  const body = rows.map((cells) => element("tr", {}, ...cells.map((cell) => element("td", {}, cell))));
  return [element("thead", {}, head), element("tbody", {}, ...body)];
}

const plural = (number, word) => `${number} ${word}${number === 1 ? "" : "s"}`;

function duration(ms) {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 120) return plural(seconds, "second");
  if (seconds < 7200) return plural(Math.floor(seconds / 60), "minute");
  if (seconds < 172800) return plural(Math.floor(seconds / 3600), "hour");
  return plural(Math.floor(seconds / 86400), "day");
}

function milliseconds(ms) {
  if (ms == null) return "–";
  if (ms >= 1000) return `${(ms / 1000).toFixed(1)} s`;
  return `${ms.toFixed(ms < 10 ? 1 : 0)} ms`;
}

function bytes(number) {
  if (number == null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  while (number >= 1024 && unit < units.length - 1) [number, unit] = [number / 1024, unit + 1];
  return `${number.toFixed(number < 10 && unit > 0 ? 1 : 0)} ${units[unit]}`;
}

// The errno adds nothing to the message before it.
const withoutErrno = (text) => text.replace(/ \(os error \d+\)/g, "");

const label = (member) => member.name || member.id;

// Returns the name of the member with this ID.
function memberName(report, id) {
  const member = report.members.find((member) => member.id === id);
  return member ? label(member) : id;
}
