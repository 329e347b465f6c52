// Reads values from their text, which has the syntax of Python's repr, and shows them as expandable trees.

const CHILDREN_AT_ONCE = 100;
const PARTS_CACHED = 4000;
const PLAIN_CHARACTERS = 16; // the rows of a protocol that gives reasons leave longer values to the panels
const partsCache = new Map();

// Split a container into { kind, items }, where an item is [key, text]; return null for any other value.
// The kind is "list", "tuple", "set", "dict" or "object". A set's members are their own keys.
function partsOf(text) {
  const opening = /^([A-Za-z_][\w.]*)?([[({])/.exec(text ?? "");
  if (!opening || !/[\])}…]$/.test(text)) return null;
  if (partsCache.has(text)) return partsCache.get(text);
  const items = [];
  let [depth, start, separator, hasKeys] = [0, opening[0].length, -1, false];
  const end = text.endsWith("…") ? text.length : text.length - 1;
  const take = (until) => {
    const value = text.slice(separator < 0 ? start : separator + 1, until).trim();
    if (value) items.push([separator < 0 ? null : text.slice(start, separator).trim(), value]);
    hasKeys ||= separator >= 0;
    [start, separator] = [until + 1, -1];
  };
  for (let at = start; at < end; at++) {
    const character = text[at];
    if (character === "'" || character === '"') for (at++; at < end && text[at] !== character; at++) at += text[at] === "\\" ? 1 : 0;
    else if ("[({<".includes(character)) depth++;
    else if ("])}>".includes(character)) depth--;
    else if (depth === 0 && character === ",") take(at);
    else if (depth === 0 && separator < 0 && character === (opening[2] === "{" ? ":" : "=")) separator = at;
  }
  take(end);
  const kind = { "[": "list", "(": opening[1] ? "object" : "tuple", "{": hasKeys || !items.length ? "dict" : "set" }[opening[2]];
  items.forEach((item, index) => (item[0] ??= kind === "set" ? item[1] : String(index)));
  if (partsCache.size >= PARTS_CACHED) partsCache.clear();
  return partsCache.set(text, { kind, items }).get(text);
}

// Return the beginning of a value's text without its quotes, for a place with little room.
function brief(text, characters = 160) {
  if (text === "''") return text;
  const plain = text.slice(0, 2 * characters).replace(/'((?:[^'\\]|\\.)+)'/g, "$1");
  return plain.length > characters || text.length > 2 * characters ? `${plain.slice(0, characters - 1)}…` : plain;
}

const isTypeField = ([key, value], index, type) => brief(value) === type && (key === "'type'" || index === 0);

// Return a message's fields on one line, without its type.
function fieldsOf(text, type) {
  const parts = partsOf(text.length > 2000 ? `${text.slice(0, 2000)}…` : text);
  if (!parts) return brief(text) === type ? "" : brief(text);
  const hasNames = parts.kind === "dict" || parts.kind === "object";
  const fields = parts.items.filter((item, index) => !isTypeField(item, index, type));
  return brief(fields.map(([key, value]) => (hasNames ? `${key}: ${value}` : value)).join(", "));
}

// Return only the values of a message's fields, for a place without room for their names.
function valuesOf(text, type, textOf = (value) => value) {
  const parts = partsOf(text.length > 2000 ? `${text.slice(0, 2000)}…` : text);
  if (!parts) return fieldsOf(text, type);
  return brief(parts.items.filter((item, index) => !isTypeField(item, index, type)).map(([, value]) => textOf(value)).join(" "), 60);
}

// Return a value without the names of its classes and fields: ⟨2, n3⟩ for Ballot(round=2, node='n3').
function plainOf(text, depth = 3) {
  const parts = partsOf(text.length > 2000 ? `${text.slice(0, 2000)}…` : text);
  if (!parts) return brief(text.replace(/^<\w+\.(\w+): .*>$/, "$1"));
  if (!depth) return "…";
  const items = parts.items.slice(0, 8).map(([key, value]) => (parts.kind === "dict" ? `${plainOf(key, depth - 1)}: ` : "") + plainOf(value, depth - 1));
  if (parts.kind === "object" && items.length === 1) return items[0];
  const [open, close] = { list: "[]", tuple: "()", object: "⟨⟩" }[parts.kind] ?? "{}";
  return `${open}${items.join(", ")}${parts.items.length > 8 ? ", …" : ""}${close}`;
}

// Return the values of a message, as valuesOf does, but without the names of their classes and fields.
function plainValuesOf(text, type) {
  return valuesOf(text, type, (value) => plainOf(value, 5));
}

// Return a message's first short fields with their names, such as "term 2, index 5".
function shortFieldsOf(text, type) {
  const parts = partsOf(text.length > 2000 ? `${text.slice(0, 2000)}…` : text);
  if (!parts) return fieldsOf(text, type);
  const hasNames = parts.kind === "dict" || parts.kind === "object";
  const fields = parts.items.filter((item, index) => !isTypeField(item, index, type)).map(([key, value]) => [brief(key), plainOf(value)]);
  return fields.filter(([, value]) => value.length <= PLAIN_CHARACTERS).slice(0, 3).map(([key, value]) => (hasNames ? `${key.replaceAll("_", " ")} ${value}` : value)).join(", ");
}

// Return an element that shows `heading` and a preview, and opens into the complete value.
function valueTree(heading, text, preview = brief(text)) {
  const parts = partsOf(text);
  const line = [...heading, " ", make("code", {}, preview)];
  if (!parts?.items.length && text.length < 24) return make("div", { class: "gd-leaf" }, ...line);
  const tree = make("details", { class: "gd-tree" }, make("summary", {}, ...line));
  const addChildren = (from) => {
    for (const [key, value] of parts.items.slice(from, from + CHILDREN_AT_ONCE)) {
      const label = parts.kind === "set" ? [] : [make("span", { class: "gd-key" }, `${brief(key)}:`)];
      tree.append(valueTree(label, value, value.length < 24 ? value : brief(value)));
    }
    const left = parts.items.length - from - CHILDREN_AT_ONCE;
    if (left <= 0) return;
    const more = tree.appendChild(make("button", { class: "gd-link" }, `${left.toLocaleString("en")} more`));
    more.onclick = () => (more.remove(), addChildren(from + CHILDREN_AT_ONCE));
  };
  tree.addEventListener("toggle", () => (parts?.items.length ? addChildren(0) : tree.append(make("pre", {}, text))), { once: true });
  return tree;
}

// Return the number of entries that a list has lost at its front, or 0 if it has changed in another way.
function droppedFromFront(olds, news) {
  const count = olds.length - news.length;
  const isKeptFrom = (start) => news.every(([, text], index) => text === olds[start + index][1]);
  return count > 0 && !isKeptFrom(0) && isKeptFrom(count) ? count : 0;
}

// Return the differences between two values as [path, old text, new text]. A text is undefined if the part is absent.
function differences(path, old, now, most = 12) {
  if (old === now) return [];
  const [before, after] = [partsOf(old), partsOf(now)];
  if (!before || !after || before.kind !== after.kind || after.kind === "tuple") return [[path, old, now]];
  const dropped = after.kind === "list" ? droppedFromFront(before.items, after.items) : 0;
  if (dropped) return [[`${path}[:${dropped}]`, `[${before.items.slice(0, dropped).map(([, text]) => text).join(", ")}]`, undefined]];
  const [olds, news] = [new Map(before.items), new Map(after.items)];
  const found = [];
  for (const key of new Set([...olds.keys(), ...news.keys()])) {
    if (olds.get(key) === news.get(key)) continue;
    const inner = after.kind === "set" ? path : after.kind === "object" ? `${path}.${key}` : `${path}[${brief(key)}]`;
    found.push(...differences(inner, olds.get(key), news.get(key), most - found.length));
    if (found.length >= most) break;
  }
  return found;
}
