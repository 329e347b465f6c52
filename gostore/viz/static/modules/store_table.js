// The store's table: a column per node, and the rows Files, Database and Members, of which one is open.
// A picture has the lines of all three, so a row opens without the kernel: while a cell runs, and in a saved film.
// Lines and cells are updated in place, so that a click or the focus survives the next picture.

/** @import { NodeData, Table, TableLine, TableRow } from "./types" */
import { button, html, put, rebuild, say, svg } from "./dom.js";
import { drawServices } from "./service_rows.js";

const LINE_PX = { least: 13, paged: 15, scrolling: 18, most: 26 };
const WORD_COLUMN_PX = 48; // a narrower column has symbols instead of words
const LETTER_PX = 7;
const REQUEST_PADDING_PX = 14;
const REQUEST_TEXT_PX = 80; // the room that a long outcome leaves to its request
/** @type {Record<string, string>} */
const SYMBOLS = {
  unknown: "·", up: "✓", suspect: "?", down: "×", joining: "+", leaving: "−",
  "not yet": "no", decided: "self", "former replica": "former", "pre-candidate": "pre-vote",
};
/** @type {Record<string, string>} */
const KEY_WORDS = { "chunk held": "copy", "shard held": "follower" };
const TERM_COLORS = ["#8c6d31", "#667085", "#7a4fd0"];
const ENTRY_STATES = ["stored", "committed", "applied"];
const LARGE_VALUE = 1.36; // the font size of a short value, in em
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 0 });

/** @param {Element} parent @param {number} count @param {() => HTMLElement} create */
function keepChildren(parent, count, create) {
  while (parent.children.length > count) parent.lastElementChild?.remove();
  while (parent.children.length < count) parent.append(create());
  return /** @type {HTMLElement[]} */ ([...parent.children]);
}

/** Return a line's label and cells. @param {Element} line @param {number} count */
function partsOf(line, count, role = "cell") {
  return keepChildren(line, count + 1, () => html("div", { role, class: "gs-slot" }));
}

/** @param {string} className @param {Node} label */
function newLine(className, label) {
  return html("div", { role: "row", class: className }, html("div", { role: "rowheader" }, label));
}

/** Return the height of these lines, in lines of text. @param {TableLine[]} lines */
function heightOf(lines) {
  return lines.length + lines.filter(({ kind, looks }) => kind === "step" || looks).length;
}

export class StoreTable {
  /**
   * @param {object} actions
   * @param {(row: string | null) => void} actions.onRow
   * @param {(node: string) => void} actions.onNode
   * @param {(line: TableLine) => void} actions.onLine
   * @param {(what: string) => void} actions.onReplay
   * @param {() => void} actions.onCluster
   */
  constructor(actions) {
    this.actions = actions;
    /** @type {Table | null} */
    this.table = null;
    /** @type {Map<string, NodeData>} */
    this.nodes = new Map();
    /** @type {Map<string, HTMLElement>} */
    this.bands = new Map();
    this.zoom = 1;
    this.columnPx = 0;
    this.linePx = 0;
    this.hiddenLines = 0;
    this.revealed = "";
    this.measured = "";
    /** @type {TableLine[]} */
    this.shownLines = [];
    this.fontFamily = "sans-serif";
    this.pen = /** @type {CanvasRenderingContext2D} */ (html("canvas").getContext("2d"));
    const about = { title: "The master, the placement and the totals" };
    this.head = newLine("gs-columns", button("gs-to-cluster", "Cluster", actions.onCluster, about));
    this.lines = html("div", { role: "rowgroup", class: "gs-lines", tabindex: 0, "aria-label": "The open row" });
    this.services = html("div", { role: "rowgroup", class: "gs-service-rows", tabindex: 0, "aria-label": "Services" });
    this.key = html("div", { class: "gs-table-key" });
    this.scroll = button("gs-scroll", "", () => this.turnPage());
    this.replay = button("gs-replay-row", "", () => actions.onReplay(this.row?.replay ?? ""));
    const foot = html("div", { role: "cell" }, this.key, this.scroll, this.replay);
    this.foot = html("div", { role: "row", class: "gs-table-foot" }, foot);
    this.element = html("div", { role: "table", class: "gs-table", "aria-label": "The data of each node" }, this.head);
    this.lines.addEventListener("scroll", () => this.drawScroll());
    this.size = { width: 0, height: 0 };
    this.observer = new ResizeObserver(([{ contentRect }]) => {
      this.size = contentRect;
      this.fontFamily = getComputedStyle(this.element).fontFamily;
      this.measureColumns();
      this.draw();
    });
    this.observer.observe(this.lines);
  }

  measureColumns() {
    this.columnPx = (this.head.lastElementChild?.getBoundingClientRect().width ?? 0) / this.zoom;
  }

  get row() {
    return this.table?.rows[this.table.open];
  }

  get isNarrow() {
    return this.columnPx < WORD_COLUMN_PX;
  }

  /** @param {Table} table @param {NodeData[]} nodes */
  apply(table, nodes) {
    this.table = table;
    this.nodes = new Map(nodes.map((node) => [node.id, node]));
    this.draw();
  }

  draw() {
    if (!this.table || !this.row) return;
    const { rows, open } = this.table;
    const columns = this.row.columns ?? this.table.columns;
    const hasValues = Boolean(this.row.columns);
    put(this.element, { style: `--columns: ${columns.length}`, "data-open": open, "data-values": hasValues });
    if (this.measured !== `${columns.length} ${hasValues}`) {
      this.measured = `${columns.length} ${hasValues}`;
      partsOf(this.head, columns.length, "columnheader");
      this.measureColumns();
    }
    put(this.element, { "data-narrow": this.isNarrow });
    this.drawHead(columns);
    for (const name of ["files", "database", "members"]) this.drawBand(name, rows[name], columns);
    if (!this.services.parentNode) this.element.append(this.services);
    drawServices(this.services, this.table.services ?? [], columns);
    const band = this.bands.get(open);
    if (band?.nextSibling !== this.lines) band?.after(this.lines, this.foot);
    const { replay } = this.row;
    const lines = (this.shownLines = this.withFittingEntries(this.row.lines));
    const elements = keepChildren(this.lines, lines.length, () => this.addLine());
    lines.forEach((line, index) => this.drawLine(elements[index], line, columns));
    this.fitLines(lines);
    this.reveal(lines.findIndex(({ kind, is_chosen }) => is_chosen && kind !== "shard"), elements);
    this.drawKey(lines);
    this.replay.hidden = !replay;
    say(this.replay, "Replay");
    put(this.replay, { title: `Replay the ${replay} step by step` });
  }

  /** Omit the least important log entries, so that a divergence needs no scrolling. @param {TableLine[]} lines */
  withFittingEntries(lines) {
    const room = this.size.height / (LINE_PX.least * this.zoom);
    let kept = lines;
    for (let limit = Math.max(...lines.map(({ rank = 0 }) => rank)); limit > 0 && heightOf(kept) > room; limit--) {
      kept = kept.filter(({ rank = 0 }) => rank < limit);
    }
    return kept.map((line, row) => {
      const skipsIndexes = (line.index ?? 0) > (kept[row - 1]?.index ?? Infinity) + 1;
      return skipsIndexes && !line.note ? { ...line, note: "↑ gap" } : line;
    });
  }

  /** Mark the wall of a partition, and the cells behind it. @param {HTMLElement[]} cells @param {string[]} columns */
  drawWall(cells, columns) {
    const sides = columns.map((node) => this.table?.sides?.[node]);
    let before = sides.find((side) => side !== undefined);
    cells.forEach((cell, index) => {
      const side = sides[index] ?? before;
      put(cell, { "data-cut": Boolean(sides[index]), "data-wall": side !== before });
      before = side;
    });
  }

  /** @param {string} name */
  colorOf(name) {
    const node = this.nodes.get(name);
    return `--c: ${node && node.look !== "gone" ? node.color : "var(--gs-faint)"}`;
  }

  /** @param {string[]} columns */
  drawHead(columns) {
    const [, ...cells] = partsOf(this.head, columns.length, "columnheader");
    const isUpright = this.columnPx > 0 && columns.some((name) => name.length * LETTER_PX > this.columnPx);
    put(this.head, { "data-upright": isUpright });
    this.drawWall(cells, columns);
    columns.forEach((name, index) => {
      say(cells[index], name);
      put(cells[index], { style: this.colorOf(name), title: this.nodes.has(name) ? name : "All other nodes" });
      cells[index].onclick = () => this.nodes.has(name) && this.actions.onNode(name);
    });
  }

  /** @param {string} name @param {TableRow} row */
  addBand(name, { title, service, unit }) {
    const words = [html("b", {}, title), html("small", {}, ` · ${service}`), html("small", {}, unit)];
    const band = newLine("gs-band", html("button", { type: "button" }, ...words));
    put(band, { "data-row": name, title: "Keep this row open. A double click follows the latest activity again." });
    band.addEventListener("click", () => this.actions.onRow(name));
    band.addEventListener("dblclick", () => this.actions.onRow(null));
    this.bands.set(name, band);
    this.element.append(band);
    return band;
  }

  /** @param {string} name @param {TableRow} row @param {string[]} columns */
  drawBand(name, row, columns) {
    const [label, ...cells] = partsOf(this.bands.get(name) ?? this.addBand(name, row), columns.length);
    put(label.children[0], { "aria-expanded": row === this.row });
    const ofNodes = columns.filter((node) => this.nodes.has(node)).map((node) => row.summary[node] ?? {});
    const most = Math.max(1, ...ofNodes.map(({ count = 0, missing = 0 }) => count + missing));
    columns.forEach((node, index) => {
      const { count = 0, missing, word, is_behind = false } = row.summary[node] ?? { word: "?" };
      say(cells[index], word ? this.shorten(word) : this.formatCount(count));
      put(cells[index], {
        style: `--held: ${(100 * count) / most}%; --due: ${(100 * (count + (missing ?? 0))) / most}%`,
        title: word ?? `${row.unit}: ${count}${missing ? `, missing: ${missing}` : ""}`,
        "data-bar": missing !== undefined,
        "data-troubled": is_behind,
      });
    });
  }

  /** @param {number} count */
  formatCount(count) {
    return String(count).length * LETTER_PX > this.columnPx ? compact.format(count) : String(count);
  }

  /** @param {string} word */
  shorten(word) {
    return this.isNarrow ? (SYMBOLS[word] ?? word) : word;
  }

  /** Shorten a text in its middle. @param {string} text @param {number} roomPx @param {boolean} isBold */
  fit(text, roomPx, isBold) {
    this.pen.font = `${isBold ? 700 : 400} 11px ${this.fontFamily}`;
    let shown = text;
    let kept = Math.min(text.length, Math.floor(roomPx / 3));
    while (--kept > 1 && this.pen.measureText(shown).width > roomPx) {
      shown = `${text.slice(0, Math.floor(kept / 3))}…${text.slice(Math.floor(kept / 3) - kept)}`;
    }
    return shown;
  }

  addLine() {
    const index = this.lines.children.length;
    const line = newLine("gs-line", html("button", { type: "button" }, html("span"), html("small")));
    line.addEventListener("click", () => this.actions.onLine(this.shownLines[index]));
    return line;
  }

  /** @param {HTMLElement} element @param {TableLine} line @param {string[]} columns */
  drawLine(element, line, columns) {
    const { kind, cells = {}, notes = {} } = line;
    const [header, ...parts] = partsOf(element, kind === "heading" ? 0 : columns.length);
    const label = /** @type {HTMLButtonElement} */ (header.firstChild);
    label.disabled = !line.follow && kind !== "shard";
    const roomPx = this.size.width / this.zoom - 20 - parts.length * this.columnPx;
    const isBold = kind === "heading" || Boolean(line.is_chosen);
    const isTall = heightOf([line]) > 1;
    // Beside values, a shard has room for its name or for its trouble. The heading above names it too.
    const isBrief = kind === "shard" && Boolean(this.row?.columns);
    const noteRoomPx = isTall || isBrief ? roomPx : 0.7 * roomPx;
    const shownNote = isBrief && !line.is_troubled ? "" : this.fit(line.note ?? "", noteRoomPx, false);
    const takenPx = isTall ? 0 : this.pen.measureText(shownNote).width;
    say(label.children[0], isBrief && shownNote ? "" : this.fit(line.label, roomPx - takenPx, isBold));
    say(label.children[1], shownNote);
    this.drawWall(parts, columns);
    put(element, { "data-kind": kind, "data-id": line.id ?? "", title: line.follow ?? line.label });
    put(element, { "data-chosen": Boolean(line.is_chosen), "data-troubled": Boolean(line.is_troubled) });
    parts.forEach((part, index) => {
      const node = columns[index];
      const state = cells[node] ?? "";
      const note = notes[node] ?? "";
      const isMark = (kind === "chunk" || kind === "shard") && this.nodes.has(node);
      put(part, { style: this.colorOf(node), "data-state": state, "data-mark": isMark ? kind : "", "data-note": note });
      const look = line.looks?.[node] ?? line.look ?? "";
      const words = [state, note, kind === "entry" && look].filter(Boolean);
      put(part, { "aria-label": words.join(" "), title: line.looks || line.look ? words.join(" · ") : "" });
      const from = line.arrow && state ? columns.indexOf(line.arrow[0]) : -1;
      rebuild(part, [kind, state, note, from, line.arrow, this.columnPx, this.linePx, look, columns], () => {
        if (kind === "request") return state ? [this.request(state, note, look, index, columns)] : [];
        if (line.looks) return state ? [this.card(kind, state, note, look)] : [];
        if (isMark && !state) return [this.fitWord(note)];
        if (isMark) return note && !this.isNarrow ? [html("small", {}, note)] : [];
        if (kind !== "step" || !state) return [this.shorten(state)];
        const pill = html("b", {}, this.isNarrow ? line.label.split(" ")[0] : note);
        return from < 0 ? [pill] : [pill, this.arrow(from, index, line.arrow?.[1] ?? "")];
      });
    });
  }

  /** Fit a word into a column, by its shorter form if it has one. @param {string} word */
  fitWord(word, isBold = false) {
    const roomPx = this.columnPx - 6;
    return this.fit(this.fit(word, roomPx, isBold) === word ? word : (SYMBOLS[word] ?? word), roomPx, isBold);
  }

  /**
   * Return a replica's value, role or log entry, in two lines.
   * @param {string} kind @param {string} text @param {string} note @param {string} look
   */
  card(kind, text, note, look) {
    let [first, second] = [text, note];
    let style = "";
    if (kind === "entry") {
      style = `--c: ${TERM_COLORS[Number(note.replace(/\D/g, "")) % TERM_COLORS.length]}`;
      const both = `${note}, ${look}`;
      if (look !== "applied") second = note && this.fitWord(both) === both ? both : look;
      if (this.fitWord(text) !== text) first = text.replace(/^set /, "");
      const hasOneKey = this.shownLines.filter((line) => line.kind === "value").length === 1;
      if (hasOneKey && this.fitWord(first) !== first) first = text.replace(/^set \S+ = (?=\{)/, "");
    } else if (kind === "value" && !note && look !== "none") {
      const middle = text.lastIndexOf(" ", 0.8 * text.length) + 1 || Math.ceil(text.length / 2);
      if (this.fitWord(text, true) !== text) [first, second] = [text.slice(0, middle).trim(), text.slice(middle)];
      if (this.fit(text, (this.columnPx - 6) / LARGE_VALUE, true) === text) style = `font-size: ${LARGE_VALUE}em`;
    }
    const isBold = kind === "value" || look === "leader";
    const parts = [first, second].map((words) => html("span", {}, this.fitWord(words, isBold)));
    return html("div", { class: "gs-replica", "data-entry": look, style }, ...parts);
  }

  /**
   * Return a request and its outcome. If they are wider than the column, they name the node and spread out.
   * @param {string} text @param {string} outcome @param {string} look @param {number} index @param {string[]} columns
   */
  request(text, outcome, look, index, columns) {
    const widthOf = (/** @type {string} */ words) => this.pen.measureText(words).width + REQUEST_PADDING_PX;
    const roomPx = columns.length * this.columnPx;
    const end = this.fit(outcome, roomPx - REQUEST_TEXT_PX, look === "stale");
    const node = widthOf(`${text} ${end}`) > this.columnPx ? `${columns[index]}: ` : "";
    const words = `${node}${this.fit(text, roomPx - widthOf(`${node} ${end}`), look === "stale")} ${end}`;
    const width = Math.max(widthOf(words), this.columnPx);
    const left = Math.max(0, Math.min((index + 0.5) * this.columnPx - width / 2, roomPx - width));
    const style = `left: ${(left - index * this.columnPx) * this.zoom}px; width: ${width * this.zoom - 4}px`;
    return html("div", { class: "gs-request-line", "data-look": look, style }, words);
  }

  /** Return the message from the previous step. @param {number} from @param {number} to @param {string} words */
  arrow(from, to, words) {
    const x = (from - to) * this.columnPx;
    const y = 20 - (2 * this.linePx) / this.zoom;
    const angle = (Math.atan2(-y, -x) * 180) / Math.PI;
    const isInside = Math.abs(x) > 90;
    const isLeft = from + to >= (this.table?.columns.length ?? 0);
    const beside = isLeft ? Math.min(x, 0) - 34 : Math.max(x, 0) + 34;
    const label = svg("text", { x: isInside ? x / 2 : beside, y: y / 2 + 4 }, y < -11 ? words : "");
    const tip = svg("polygon", { points: "0,0 -7,-3 -7,3", transform: `rotate(${angle})` });
    return svg("svg", { "aria-hidden": true }, svg("path", { d: `M${x} ${y}L0 0` }), tip, label);
  }

  /** Choose a height at which all lines fit, or else a whole number of them. @param {TableLine[]} lines */
  fitLines(lines) {
    const { height } = this.size;
    const count = heightOf(lines);
    // All shards and members matter, but the list of files is only a sample.
    const leastPx = this.table?.open === "files" ? LINE_PX.scrolling : LINE_PX.least;
    const fitsAll = count * leastPx * this.zoom <= height;
    const hasValues = Boolean(this.row?.columns); // whose lines come in pairs
    const pairs = Math.floor(height / (2 * LINE_PX.least * this.zoom));
    const page = hasValues ? 2 * pairs : Math.floor(height / (Math.max(leastPx, LINE_PX.paged) * this.zoom));
    const shown = fitsAll ? count : page;
    const linePx = Math.min(height / Math.max(shown, 1), (hasValues ? LINE_PX.scrolling : LINE_PX.most) * this.zoom);
    this.hiddenLines = count - shown;
    this.drawScroll();
    if (linePx === this.linePx) return;
    this.linePx = linePx;
    put(this.lines, { style: `--line: ${linePx}px` });
    if (count > lines.length) this.draw(); // the arrows between steps depend on the height
  }

  /** Scroll to the followed node or the current step, once. @param {number} index @param {HTMLElement[]} lines */
  reveal(index, lines) {
    const place = `${index} ${this.linePx}`;
    if (index >= 0 && place !== this.revealed) {
      this.lines.scrollTop += lines[index].getBoundingClientRect().bottom - this.lines.getBoundingClientRect().bottom;
    }
    this.revealed = place;
  }

  get linesBelow() {
    return this.hiddenLines ? this.hiddenLines - Math.round(this.lines.scrollTop / (this.linePx || 1)) : 0;
  }

  drawScroll() {
    this.scroll.hidden = !this.hiddenLines;
    say(this.scroll, this.linesBelow > 0 ? "↓" : "↑");
    put(this.scroll, { "aria-label": "Scroll", title: `${this.hiddenLines} more lines` });
  }

  turnPage() {
    this.lines.scrollTop = this.linesBelow > 0 ? this.lines.scrollTop + this.size.height : 0;
  }

  /** Explain the marks that the lines have. @param {TableLine[]} lines */
  drawKey(lines) {
    /** @type {Map<string, string[]>} */
    const entries = new Map();
    const hasLog = lines.some(({ kind }) => kind === "entry"); // Its lines name the roles in words.
    const roles = this.table?.open === "members" ? {} : this.table?.roles; // The masters always use Raft.
    for (const { kind, cells = {}, notes = {} } of hasLog ? [] : lines) {
      for (const [node, state] of Object.entries(cells)) {
        if (!this.nodes.has(node)) continue;
        if (kind === "belief" && this.isNarrow) entries.set(`${this.shorten(state)} ${state}`, []);
        if (kind !== "chunk" && kind !== "shard") continue;
        const word = KEY_WORDS[`${kind} ${state}`] ?? state;
        entries.set(roles?.[word] ?? word, [kind, state]);
        if (notes[node]?.startsWith("−")) entries.set(this.isNarrow ? "□ lags" : "□ −n: entries not yet applied", []);
      }
    }
    if (entries.has("down")) entries.delete("× down");
    const sorted = [...entries].sort();
    if (hasLog) for (const state of ENTRY_STATES) sorted.push([state, ["entry", state]]);
    const hasLag = lines.some(({ notes = {} }) => Object.values(notes).some((note) => note.startsWith("−")));
    if (hasLog && hasLag) sorted.push(["−n: lag", []]);
    rebuild(this.key, sorted, () =>
      sorted.map(([words, [kind = "", state = ""]]) => html("span", { "data-mark": kind, "data-state": state }, words)),
    );
  }
}
