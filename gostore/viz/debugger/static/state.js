// The right half of the debugger: what happened in the current step, the state of all nodes after it, and its code.

const COLUMNS_MAX = 12; // nodes whose states are shown side by side
const ENTRIES_SHOWN = 24; // of a list, around the place of interest
const CHANGES_SHOWN = 6;
const FOLDED_MIN = 4; // fewer consecutive lines that did not run stay in sight

class Inspector {
  constructor(app) {
    this.app = app;
    this.opened = new Map(); // path -> whether the reader has opened it
    this.limits = new Map(); // path -> number of children shown
    this.windows = new Map(); // path -> first entry shown of a list, until the next step
    this.unfolded = new Set(); // the keys of the folds that the reader has opened, until the next step
    this.traced = null; // the row and the attribute whose lines of code are marked, until the next step
    this.tab = "state";
    this.step = make("div", { class: "gd-step", "aria-live": "polite" });
    this.body = make("div", { class: "gd-panel" });
    const tab = (name, label, title) => app.button(name, label, title, () => this.show(name));
    this.tabs = { state: tab("state", "State", "The attributes of all nodes after this step (X)"), code: tab("code", "Code", "The source lines that this step has run (X)") };
    this.element = make("section", { class: "gd-inspector" }, this.step, make("div", { class: "gd-tabs" }, ...Object.values(this.tabs)), this.body);
  }

  show(tab) {
    this.tab = tab;
    this.body.scrollTop = 0;
    this.draw();
  }

  draw() {
    const { trace, cursor } = this.app;
    if (this.drawn !== cursor) {
      this.windows.clear();
      this.unfolded.clear();
      this.traced = null;
    }
    this.drawn = cursor;
    this.rows = trace.stepAround(cursor);
    this.keepingFocus(() => {
      this.drawStep();
      for (const [name, tab] of Object.entries(this.tabs)) tab.setAttribute("aria-pressed", name === this.tab);
      if (this.tab === "state") this.drawState();
      else this.drawCode();
    });
  }

  // Redrawing replaces the focused element, so move the focus to its successor, or at least keep it in the debugger.
  keepingFocus(redraw) {
    const focused = this.element.contains(document.activeElement) ? document.activeElement : null;
    redraw();
    if (!focused || focused.isConnected) return;
    const same = [...this.element.querySelectorAll("[data-key]")].find((element) => element.dataset.key === focused.dataset.key);
    (same ?? this.app.root).focus({ preventScroll: true });
  }

  link(key, label, title, act) {
    const button = make("button", { class: "gd-link", title, "data-key": key }, label);
    button.onclick = (event) => (event.preventDefault(), act());
    return button;
  }

  // -- the step

  drawStep() {
    const { app } = this;
    const { trace } = app;
    const [first, last] = this.rows;
    const parts = trace.marks.filter(([, row]) => first <= row && row <= last).map(([kind, , label]) => {
      const why = label === "Violation" ? (trace.violation ?? trace.title) : kind === "turning" ? trace.turning || "after this step, every interleaving violates the property" : "";
      return make("p", { class: "gd-banner", "data-kind": kind }, make("b", {}, label), ...withCode(why && `: ${why}`));
    });
    for (let row = first; row <= Math.min(last, first + 40); row++) {
      parts.push(make("p", { class: "gd-says" }, ...app.sentenceOf(row)));
      for (const [what, ref] of trace.itemsOf(row)) {
        if (what === RECEIVE) parts.push(...this.received(ref));
        if (what === VALUE && trace.texts[ref].length > 40) parts.push(valueTree([trace.texts[ref].split("\n", 1)[0]], trace.texts[ref].replace(/^.*\n/, "")));
      }
      parts.push(...this.changed(row));
      const sent = [...trace.itemsOf(row)].filter(([what]) => what === SEND);
      parts.push(...sent.slice(0, CHILDREN_AT_ONCE).map(([, message]) => this.sent(message)));
    }
    this.step.replaceChildren(...parts);
  }

  jump(key, words, row) {
    const { trace } = this.app;
    return this.link(key, `${words} ${trace.rows.step[row] < 0 ? "earlier" : `step ${trace.rows.step[row]}`}`, "Go to that step", () => this.app.go(row));
  }

  messageTree(heading, message, asArrived) {
    const { trace } = this.app;
    const [text, type] = [trace.textOf(message, asArrived), trace.messages.type[message]];
    const [line, fields] = [[...heading, ": ", this.app.typeLabel(type)], fieldsOf(text, trace.types[type])];
    const tree = fields ? valueTree(line, text, fields) : make("div", { class: "gd-leaf" }, ...line);
    tree.dataset.message = message;
    return tree;
  }

  received(message) {
    const { trace } = this.app;
    const row = trace.sentIn[message];
    const origin = row < 0 ? "received" : this.jump("sender", "sent in", row);
    if (!(message in trace.altered)) return [this.messageTree([origin], message, true)];
    return [this.messageTree([make("span", { class: "gd-bad" }, "arrived as")], message, true), this.messageTree([origin], message, false)];
  }

  sent(message) {
    const { trace } = this.app;
    const row = trace.arrivedIn[message];
    const lost = message in trace.lost ? make("span", { class: "gd-bad" }, `lost: ${trace.texts[trace.lost[message]]}`) : make("span", { class: "gd-key" }, "in flight");
    return this.messageTree([`to ${trace.labelled(trace.texts[trace.messages.to[message]])}, `, row < 0 ? lost : this.jump(`arrival ${message}`, "arrives in", row)], message, false);
  }

  changed(row) {
    const { trace } = this.app;
    const node = trace.rows.node[row];
    if (!trace.changeIn.has(row) || (trace.previous[row] < 0 && trace.isStart(row))) return [];
    const [before, after] = [trace.stateAfter(node, row - 1), trace.stateAfter(node, row)];
    const names = [...new Set([...before.keys(), ...after.keys()])].filter((name) => !name.startsWith("me."));
    const fold = `changes ${row}`;
    const most = this.unfolded.has(fold) ? CHILDREN_AT_ONCE : CHANGES_SHOWN;
    const found = names.flatMap((name) => differences(name, before.get(name), after.get(name), most + 1).map((change) => [name, ...change]));
    const lines = found.slice(0, most).map(([name, path, old, now], index) => {
      const toCode = this.link(`change ${row} ${index}`, make("code", {}, path), `Show the lines of this step that use ${name}`, () => ((this.traced = { row, name }), this.show("code")));
      const value = (tag, text) => (text === undefined ? "" : make(tag, { title: text.slice(0, 2000) }, brief(text, 70)));
      const verb = old === undefined ? " added " : now === undefined ? " removed " : " ";
      return make("div", { class: "gd-change" }, toCode, verb, value("del", old), old !== undefined && now !== undefined ? " → " : "", value("ins", now));
    });
    if (found.length <= most) return lines;
    const more = this.unfolded.has(fold) ? "further changes are highlighted in the node's state" : this.link(fold, "more changes", "Show more", () => (this.unfolded.add(fold), this.draw()));
    return [...lines, make("div", { class: "gd-leaf gd-key" }, more)];
  }

  // -- the state

  drawState() {
    const { trace, hiddenNodes } = this.app;
    const [first, last] = this.rows;
    const notice = (text) => make("p", { class: "gd-notice" }, text);
    if (last >= trace.states.known) return this.body.replaceChildren(notice(`Computing the states … ${Math.floor((100 * trace.states.known) / trace.length)} %`));
    const active = trace.rows.node[last];
    const wanted = trace.lanes.filter((node) => !hiddenNodes.has(node));
    const from = Math.max(0, Math.min(wanted.indexOf(active) - COLUMNS_MAX / 2, wanted.length - COLUMNS_MAX));
    const nodes = wanted.slice(from, from + COLUMNS_MAX);
    const isUnknown = (node) => last >= (trace.states.gaps[node]?.[0] ?? Infinity);
    const notices = nodes.filter(isUnknown).map((node) => notice(`The state of ${trace.nameOf(node)} is unknown here: ${trace.states.gaps[node][1]}.`));
    if (wanted.length > nodes.length) notices.push(notice(`${nodes.length} of ${wanted.length} nodes are shown: those next to the node that takes this step.`));
    const after = nodes.map((node) => (isUnknown(node) ? new Map() : trace.stateAfter(node, last)));
    const before = nodes.map((node, column) => (first && !isUnknown(node) ? trace.stateAfter(node, first - 1) : after[column]));
    const names = [...new Set([...after, ...before].flatMap((attributes) => [...attributes.keys()]))];
    names.sort((one, other) => one.startsWith("me.") - other.startsWith("me."));
    if (!trace.changeCount && !notices.length) notices.push(notice("This run has no node states. They are recorded for a protocol class on up to 100 nodes, but not in a saved journal."));
    this.columns = nodes.map((node) => ({ node, name: trace.nameOf(node), status: trace.statusOf(node, last), isActive: node === active }));
    this.grid = make("div", { class: "gd-state", style: `grid-template-columns: max-content repeat(${nodes.length}, minmax(54px, 1fr))` });
    this.grid.append(make("div", { class: "gd-head" }), ...this.columns.map(({ name, status, isActive }) => make("div", { class: "gd-head", "data-active": isActive, "data-status": status, title: name }, name, " ", make("small", {}, status))));
    this.scrolls = [];
    for (const name of names) this.addValue(name, name, after.map((one) => one.get(name)), before.map((one) => one.get(name)), 0);
    this.body.replaceChildren(...notices, this.grid);
    for (const scroll of this.scrolls) scroll();
  }

  // Add the grid row of one attribute, or of a part of it, with its text on each node now and before the step.
  addValue(path, label, texts, olds, depth) {
    const parts = texts.map(partsOf);
    const all = [...parts, ...olds.map(partsOf)].filter(Boolean);
    const hasItems = all.some(({ items }) => items.length);
    // A constant list, such as the names of the peers, is not worth a row for each node.
    const isList = hasItems && all.every(({ kind }) => kind === "list") && this.app.trace.varying.has(path.split("\n", 1)[0]);
    const canOpen = hasItems || texts.some((text) => text?.length > 7);
    const isOpen = canOpen && (this.opened.get(path) ?? (hasItems && depth < 2 && !path.startsWith("me.") && all.every(({ kind }) => kind === "object")));
    const name = make("div", { class: "gd-name", style: `padding-left: ${depth * 10}px`, "data-path": path });
    const toggle = canOpen ? this.link(path, label, "Expand or collapse", () => (this.opened.set(path, !isOpen), this.draw())) : make("span", {}, label);
    if (canOpen) toggle.setAttribute("aria-expanded", isOpen);
    name.append(toggle);
    const watch = (way, sign, word) => this.link(`${path} ${way}`, sign, `Go to the ${word} change of ${label}`, () => this.goToChange(path, way));
    if (!depth) name.append(make("span", { class: "gd-watch" }, watch(-1, "‹", "previous"), watch(1, "›", "next")));
    this.grid.append(name);
    texts.forEach((text, column) => {
      const count = parts[column]?.items.length;
      const shown = text === undefined ? "" : isList && count !== undefined ? `len ${count}` : brief(text, 40);
      const cell = make("div", { class: "gd-cell", title: text?.slice(0, 2000) ?? "", "data-changed": text !== olds[column], "data-status": this.columns[column].status }, shown);
      if (text === undefined && olds[column] !== undefined) cell.append(make("del", {}, brief(olds[column], 40)));
      if (!depth) {
        const { node, name: owner } = this.columns[column];
        cell.dataset.of = `${owner} ${path}`;
        cell.title += `\nClick for the previous change on ${owner}, Shift-click for the next`;
        cell.onmousedown = (event) => event.shiftKey && event.preventDefault(); // Shift would select text
        cell.onclick = (event) => isSelecting(cell) || this.goToChange(path, event.shiftKey ? 1 : -1, node);
      }
      this.grid.append(cell);
    });
    if (isList) this.addEntries(path, parts, olds.map(partsOf));
    if (isOpen && hasItems) this.addChildren(path, texts, olds, depth);
    else if (isOpen) this.grid.append(make("pre", { class: "gd-wide" }, texts.map((text, column) => (text === undefined ? "" : `${this.columns[column].name}: ${text}\n`)).join("")));
  }

  addChildren(path, texts, olds, depth) {
    const children = (text) => new Map(partsOf(text)?.items.map(([key, value]) => [key, partsOf(text).kind === "set" ? "✓" : value]));
    const [now, before] = [texts.map(children), olds.map(children)];
    const keys = [...new Set([...now, ...before].flatMap((items) => [...items.keys()]))];
    const limit = this.limits.get(path) ?? CHILDREN_AT_ONCE;
    for (const key of keys.slice(0, limit)) this.addValue(`${path}\n${key}`, brief(key, 30), now.map((one) => one.get(key)), before.map((one) => one.get(key)), depth + 1);
    if (keys.length <= limit) return;
    const more = this.link(`${path} more`, `${(keys.length - limit).toLocaleString("en")} more`, "Show more", () => (this.limits.set(path, 3 * limit), this.draw()));
    this.grid.append(make("div", { class: "gd-wide" }, more));
  }

  // Draw a list as one row of boxes for each node, so that entries with the same index are aligned.
  addEntries(path, parts, oldParts) {
    const [lists, olds] = [parts, oldParts].map((all) => all.map((one) => one?.items ?? []));
    const length = Math.max(...[...lists, ...olds].map((items) => items.length));
    const at = (items, index) => items[index]?.[1];
    const conflicts = (index) => new Set(lists.map((items) => at(items, index)).filter(Boolean)).size > 1;
    const firstWhere = (test) => {
      for (let index = 0; index < length; index++) if (test(index)) return index;
    };
    const focus = firstWhere((index) => lists.some((items, column) => at(items, index) !== at(olds[column], index))) ?? firstWhere(conflicts) ?? length - 1;
    const from = Math.max(0, Math.min(this.windows.get(path) ?? focus - ENTRIES_SHOWN / 2, length - ENTRIES_SHOWN));
    const indexes = Array.from({ length: Math.min(ENTRIES_SHOWN, length) }, (_, offset) => from + offset);
    const page = (key, label, to) => this.link(`${path} ${key}`, label, `Show ${key} entries`, () => (this.windows.set(path, to), this.draw()));
    const boxes = make("div", { class: "gd-entries gd-wide", "data-list": path, style: `grid-template-columns: repeat(${indexes.length + 2}, max-content)` });
    boxes.append(make("b", {}, from ? page("earlier", "‹", from - ENTRIES_SHOWN) : ""), ...indexes.map((index) => make("small", { "data-conflict": conflicts(index) }, String(index))));
    boxes.append(make("small", {}, from + ENTRIES_SHOWN < length ? page("later", "›", from + ENTRIES_SHOWN) : ""));
    lists.forEach((items, column) => {
      if (!parts[column] && !oldParts[column]) return;
      const { name, status, isActive } = this.columns[column];
      boxes.append(make("b", { "data-active": isActive }, name), ...indexes.map((index) => entryBox(at(items, index), at(olds[column], index), status)), make("span"));
    });
    this.grid.append(boxes);
    const target = boxes.children[1 + Math.min(Math.max(focus - from, 0), indexes.length - 1)];
    if (!this.windows.has(path)) this.scrolls.push(() => (boxes.scrollLeft = target.offsetLeft + 2.2 * target.offsetWidth - boxes.clientWidth));
  }

  // Go to the nearest change of an attribute in the direction `way`: on the node `only`, or else on any that is shown.
  goToChange(name, way, only) {
    const { trace, hiddenNodes } = this.app;
    const isWanted = (node) => (only === undefined ? !hiddenNodes.has(node) : node === only);
    for (let row = way < 0 ? this.rows[0] - 1 : this.rows[1] + 1; row >= 0 && row < trace.length; row += way)
      if (isWanted(trace.rows.node[row]) && trace.changeIn.get(row)?.splices.some(([changed]) => changed === name)) return this.app.go(row);
    this.app.say(`${name}${only === undefined ? "" : ` of ${trace.nameOf(only)}`} does not change ${way < 0 ? "before" : "after"} this step.`);
  }

  // -- the code

  drawCode() {
    const { trace } = this.app;
    const [first, last] = this.rows;
    let row = this.traced?.row ?? last;
    while (!this.traced && row > first && !trace.changeIn.get(row)?.lines.length) row--;
    const node = trace.rows.node[row];
    const source = trace.sources[trace.sourceOf[node]];
    const ran = new Set(trace.changeIn.get(row)?.lines);
    const notice = (text) => make("p", { class: "gd-notice" }, text);
    if (!source || !ran.size) {
      const isSave = trace.texts[trace.rows.kind[row]] === "saved";
      return this.body.replaceChildren(notice(isSave ? "In this step, the disk write of me.save finishes. No code runs; the messages that waited for the write are sent." : "No executed source lines were recorded for this step."));
    }
    const name = this.traced?.name;
    const lines = source.lines.map((text, index) => {
      const marks = { "data-ran": ran.has(index + 1), "data-uses": ran.has(index + 1) && usesAttribute(text, name) };
      const indent = text.length - text.trimStart().length; // halved, and kept by the wrapped part of a long line
      const code = make("div", { style: `padding-left: ${indent / 2 + 2}ch` }, text.trimStart());
      return make("div", marks, make("span", {}, `${source.numbers[index] || ""} `), code);
    });
    const uses = lines.filter((line) => line.dataset.uses === "true");
    const code = make("div", { class: "gd-code" }, ...lines);
    for (const [from, until] of foldsOf(source.lines, ran)) {
      const folded = lines.slice(from, until);
      const key = `lines ${from}`;
      if (this.unfolded.has(key)) continue;
      const unfold = () => this.keepingFocus(() => (this.unfolded.add(key), fold.replaceWith(...folded)));
      const fold = make("div", {}, make("span", {}, "⋯"), this.link(key, `${folded.length} lines that did not run`, "Show these lines", unfold));
      folded[0].before(fold);
      for (const line of folded) line.remove();
    }
    const isUnused = name !== undefined && !uses.length;
    this.body.replaceChildren(...(isUnused ? [notice(`No line of this step names ${name}. The value was changed through an alias (another reference to the same object).`)] : []), code);
    const target = uses.findLast((line) => assignsAttribute(line.textContent, name)) ?? uses.at(-1) ?? lines[Math.max(...ran) - 1];
    this.body.scrollTop = isUnused ? 0 : target?.offsetTop - (uses.length ? 0.5 : 0.8) * this.body.clientHeight;
  }
}

const isSelecting = (element) => !getSelection().isCollapsed && element.contains(getSelection().anchorNode);

// Return whether a line of Python names an attribute, as in `self.name`.
function usesAttribute(line, name) {
  return [...line.matchAll(/\.([\p{L}\p{N}_]+)/gu)].some(([, word]) => word === name);
}

// Return whether a line of Python names an attribute on the left side of an assignment.
function assignsAttribute(line, name) {
  const at = line.search(/(?<![=!<>])=(?!=)/);
  return at >= 0 && usesAttribute(line.slice(0, at), name);
}

// Return the index ranges [from, until) of the lines to fold. `ran` holds the numbers of the executed lines, counted
// from 1. These stay in sight with their neighbours and the first line of their function.
function foldsOf(lines, ran) {
  const kept = new Set([lines.length]);
  let header = -1;
  lines.forEach((text, index) => {
    if (/^\s*(async )?def /.test(text)) header = index;
    if (ran.has(index + 1)) for (const near of [header, index - 1, index, index + 1]) kept.add(near);
  });
  const folds = [];
  for (let index = 0, from = 0; index <= lines.length; index++) {
    if (!kept.has(index)) continue;
    if (index - from >= FOLDED_MIN) folds.push([from, index]);
    from = index + 1;
  }
  return folds;
}

// Return the box of a list entry. Entries that begin with the same number, such as a term, have the same tint.
function entryBox(text, old, status) {
  const shown = text ?? old;
  if (shown === undefined) return make("span");
  const change = text === old ? "" : text === undefined ? "removed" : old === undefined ? "added" : "replaced";
  const number = /^(?:\w*[[({])(?:'?\w+'?[:=] ?)?(\d+),/.exec(shown)?.[1];
  const title = change === "replaced" ? `${text}\nwas ${old}` : shown;
  const box = make("code", { title: title.slice(0, 2000), "data-change": change, "data-status": status }, brief(shown.replace(/^[[(](.+)[\])]$/s, "$1"), 22));
  if (number) box.style.setProperty("--gd-tint", `hsl(${(210 + 77 * number) % 360} 60% 55%)`);
  return box;
}
