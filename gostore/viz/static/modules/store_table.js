// The store's table: a column per node, and the rows Files, Database and Members, of which one is open.
// A picture has the lines of all three, so a row opens without the kernel: while a cell runs, and in a saved film.
// Lines and cells are updated in place, so that a click or the focus survives the next picture.

/** @import { NodeData, Table, TableLine, TableRow } from "./types" */
import { button, html, put, rebuild, say, svg } from "./dom.js";

const LINE_PX = { least: 13, scrolling: 18, most: 26 };
const WORD_COLUMN_PX = 48; // a narrower column has symbols instead of words
const LETTER_PX = 7;
/** @type {Record<string, string>} */
const SYMBOLS = {
  unknown: "·", up: "", suspect: "?", down: "×", joining: "+", leaving: "−",
  "not yet": "no", decided: "self",
};
/** @type {Record<string, string>} */
const KEY_WORDS = { "chunk held": "copy", "shard held": "follower" };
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
    this.fontFamily = "sans-serif";
    this.pen = /** @type {CanvasRenderingContext2D} */ (html("canvas").getContext("2d"));
    const about = { title: "The master, the placement and the totals" };
    this.head = newLine("gs-columns", button("gs-to-cluster", "Cluster", actions.onCluster, about));
    this.lines = html("div", { role: "rowgroup", class: "gs-lines", tabindex: 0, "aria-label": "The open row" });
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
      this.columnPx = (this.head.lastElementChild?.getBoundingClientRect().width ?? 0) / this.zoom;
      this.draw();
    });
    this.observer.observe(this.lines);
  }

  get row() {
    return this.table?.rows[this.table.open];
  }

  get isNarrow() {
    return this.columnPx < WORD_COLUMN_PX;
  }

  /** @param {Table} table @param {NodeData[]} nodes */
  apply(table, nodes) {
    if (table.columns.length !== this.table?.columns.length) {
      this.observer.disconnect();
      this.observer.observe(this.lines); // measures the columns again
    }
    this.table = table;
    this.nodes = new Map(nodes.map((node) => [node.id, node]));
    this.draw();
  }

  draw() {
    if (!this.table || !this.row) return;
    const { columns, rows, open } = this.table;
    put(this.element, { style: `--columns: ${columns.length}`, "data-narrow": this.isNarrow, "data-open": open });
    this.drawHead(columns);
    for (const name of ["files", "database", "members"]) this.drawBand(name, rows[name], columns);
    const band = this.bands.get(open);
    if (band?.nextSibling !== this.lines) band?.after(this.lines, this.foot);
    const { lines, replay } = this.row;
    const elements = keepChildren(this.lines, lines.length, () => this.addLine());
    lines.forEach((line, index) => this.drawLine(elements[index], line, columns));
    this.fitLines(lines);
    this.reveal(lines.findIndex(({ kind, is_chosen }) => is_chosen && kind !== "shard"), elements);
    this.drawKey(lines);
    this.replay.hidden = !replay;
    say(this.replay, "Replay");
    put(this.replay, { title: `Replay the ${replay} step by step` });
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
    line.addEventListener("click", () => this.row && this.actions.onLine(this.row.lines[index]));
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
    const shownNote = this.fit(line.note ?? "", kind === "step" ? roomPx : 0.7 * roomPx, false);
    const takenPx = kind === "step" ? 0 : this.pen.measureText(shownNote).width;
    say(label.children[0], this.fit(line.label, roomPx - takenPx, isBold));
    say(label.children[1], shownNote);
    put(element, { "data-kind": kind, "data-id": line.id ?? "", title: line.follow ?? line.label });
    put(element, { "data-chosen": Boolean(line.is_chosen), "data-troubled": Boolean(line.is_troubled) });
    parts.forEach((part, index) => {
      const node = columns[index];
      const state = cells[node] ?? "";
      const note = notes[node] ?? "";
      const isMark = (kind === "chunk" || kind === "shard") && this.nodes.has(node);
      put(part, { style: this.colorOf(node), "data-state": state, "data-mark": isMark ? kind : "", "data-note": note });
      put(part, { "aria-label": `${state} ${note}`.trim() });
      const from = line.arrow && state ? columns.indexOf(line.arrow[0]) : -1;
      rebuild(part, [kind, state, note, from, line.arrow, this.columnPx, this.linePx], () => {
        if (isMark) return note && !this.isNarrow ? [html("small", {}, note)] : [];
        if (kind !== "step" || !state) return [this.shorten(state)];
        const pill = html("b", {}, this.isNarrow ? line.label.split(" ")[0] : note);
        return from < 0 ? [pill] : [pill, this.arrow(from, index, line.arrow?.[1] ?? "")];
      });
    });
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
    const count = lines.length + lines.filter(({ kind }) => kind === "step").length;
    // All shards and members matter, but the list of files is only a sample.
    const leastPx = this.table?.open === "files" ? LINE_PX.scrolling : LINE_PX.least;
    const fitsAll = count * leastPx * this.zoom <= height;
    const shown = fitsAll ? count : Math.floor(height / (LINE_PX.scrolling * this.zoom));
    const linePx = Math.min(height / Math.max(shown, 1), LINE_PX.most * this.zoom);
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
    for (const { kind, cells = {}, notes = {} } of lines) {
      for (const [node, state] of Object.entries(cells)) {
        if (!this.nodes.has(node)) continue;
        if (kind === "belief" && this.isNarrow) entries.set(`${this.shorten(state) || "grey:"} ${state}`, []);
        if (kind !== "chunk" && kind !== "shard") continue;
        entries.set(KEY_WORDS[`${kind} ${state}`] ?? state, [kind, state]);
        if (notes[node]?.startsWith("−")) entries.set(this.isNarrow ? "□ lags" : "□ −n: log entries behind", []);
      }
    }
    const sorted = [...entries].sort();
    rebuild(this.key, sorted, () =>
      sorted.map(([words, [kind = "", state = ""]]) => html("span", { "data-mark": kind, "data-state": state }, words)),
    );
  }
}
