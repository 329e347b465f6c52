// The space-time diagram and the overview strip. Only the rows in sight are drawn, so a long run costs no more.

const ROW_HEIGHTS = [22, 16, 8, 4, 2, 1]; // the levels of zoom, in pixels
const TWO_LINES_HEIGHT = 32;
const ONE_LINE_WIDTH = 1000; // in a narrower diagram, a label takes two lines
const LABELLED_HEIGHT = 16;
const NAMES_HEIGHT = 22;
const BAND_OPACITY = { down: 0.3, paused: 0.2, network: 0.1, disk: 0.1, inside: 0.4 };

// Size a canvas for the screen's resolution, clear it, and return its context.
function clearedContext(canvas, width, height) {
  const scale = devicePixelRatio;
  [canvas.width, canvas.height] = [Math.max(width * scale, 1), Math.max(height * scale, 1)];
  Object.assign(canvas.style, { width: `${width}px`, height: `${height}px` });
  const context = canvas.getContext("2d");
  context.scale(scale, scale);
  return context;
}

class Diagram {
  constructor(app) {
    this.app = app;
    this.zoom = 0;
    this.canvas = make("canvas", { "aria-hidden": "true" });
    this.labels = make("div", { class: "gd-rows" });
    this.extent = make("div", {}, make("div", { class: "gd-viewport" }, this.labels, this.canvas));
    this.element = make("section", { class: "gd-diagram", tabindex: 0, "aria-label": "Space-time diagram" }, this.extent);
    this.element.addEventListener("scroll", () => this.drawnTop === this.element.scrollTop || (this.draw(), app.overview.draw()));
    this.extent.addEventListener("click", (event) => {
      const y = event.clientY - this.element.getBoundingClientRect().top;
      const row = app.shown[Math.floor((y - NAMES_HEIGHT + this.element.scrollTop) / this.rowHeight)];
      if (y > NAMES_HEIGHT && row !== undefined) app.go(row);
    });
    this.element.addEventListener("wheel", (event) => event.ctrlKey && (event.preventDefault(), this.zoomBy(Math.sign(event.deltaY))), { passive: false });
  }

  get rowHeight() {
    return this.hasTwoLines ? TWO_LINES_HEIGHT : ROW_HEIGHTS[this.zoom];
  }

  // A game has too little height for labels of two lines.
  get hasTwoLines() {
    return this.zoom === 0 && this.width < ONE_LINE_WIDTH && !this.app.trace.game;
  }

  // Return the first and the last place (index among the rows that pass the filters) in sight.
  inSight() {
    const { scrollTop, clientHeight } = this.element;
    const last = Math.min(Math.ceil((scrollTop + clientHeight - NAMES_HEIGHT) / this.rowHeight), this.app.shown.length) - 1;
    return [Math.floor(scrollTop / this.rowHeight), last];
  }

  zoomBy(levels) {
    this.zoom = Math.min(Math.max(this.zoom + levels, 0), ROW_HEIGHTS.length - 1);
    this.app.draw();
  }

  // Scroll so that the cursor is in sight, and draw.
  follow() {
    this.width = this.element.clientWidth;
    const { element, rowHeight, app } = this;
    this.extent.style.height = `${NAMES_HEIGHT + app.shown.length * rowHeight + 6}px`;
    const room = element.clientHeight - NAMES_HEIGHT;
    const y = bisect(app.shown.length, (place) => app.shown[place] < app.cursor) * rowHeight;
    const [top, margin] = [element.scrollTop, Math.min(44, room / 4)];
    if (y < top - 3 * rowHeight || y > top + room + 3 * rowHeight) element.scrollTop = y - 0.6 * room;
    else element.scrollTop = Math.min(Math.max(top, y + rowHeight + margin - room), y - margin);
    this.draw();
  }

  draw() {
    const { app, element, rowHeight } = this;
    const { trace } = app;
    const [width, height] = [element.clientWidth, element.clientHeight];
    this.drawnTop = element.scrollTop;
    const isLabelled = rowHeight >= LABELLED_HEIGHT;
    const lanes = trace.lanes.filter((node) => !app.hiddenNodes.has(node));
    const hasTime = isLabelled && trace.clock === "seconds" && width > 700;
    const left = 16 + 7 * String(trace.stepAt(trace.length - 1)).length + (hasTime ? 58 : 0);
    // In a narrow window, such as beside the dock, the lifelines take more of the width, so that arrows stay legible.
    const room = isLabelled ? Math.max(0.28 * (width - left), Math.min(34 * lanes.length, 0.42 * (width - left))) : 0.98 * (width - left);
    const pitch = Math.min(isLabelled ? 52 : 160, room / Math.max(lanes.length, 1));
    this.x = new Map(lanes.map((node, lane) => [node, left + pitch * (lane + 0.5)]));
    this.y = (row) => NAMES_HEIGHT + (app.places[row] + 0.5) * rowHeight - this.drawnTop;
    [this.pitch, this.left, this.right] = [pitch, left, left + pitch * lanes.length];
    this.current = trace.stepAround(app.cursor);
    const [first, last] = this.inSight();
    const rows = Array.from(app.shown.subarray(first, last + 1));
    this.labels.replaceChildren(...(isLabelled ? rows.map((row) => this.label(row, hasTime)) : []));
    const context = (this.context = clearedContext(this.canvas, width, height));
    context.font = `11px ${getComputedStyle(element).fontFamily}`;
    this.drawLanes(rows, height);
    this.drawArrows(height);
    this.drawRows(rows, width, isLabelled);
    this.drawNames(width);
  }

  label(row, hasTime) {
    const { app } = this;
    const { trace } = app;
    const step = trace.rows.step[row];
    const marks = trace.marks.filter((mark) => mark[1] === row);
    const [lead, rest] = trace.label(row).map((parts) => app.elementsOf(parts));
    const element = make("div", { class: "gd-row", "data-row": row, style: `top: ${this.y(row) - this.rowHeight / 2}px; height: ${this.rowHeight}px` });
    const flags = marks.map(([kind, , label]) => make("span", { class: "gd-flag", "data-kind": kind }, label));
    element.append(
      make("span", { class: "gd-number", style: `width: ${this.left - (hasTime ? 66 : 8)}px` }, step < 0 || step === trace.rows.step[row - 1] ? "" : String(step)),
      hasTime ? make("span", { class: "gd-time" }, trace.rows.time[row].toFixed(trace.rows.time[row] < 100 ? 4 : 2)) : "",
      make("span", { class: "gd-words", "data-lines": this.hasTwoLines ? 2 : 1, style: `margin-left: ${this.right - this.left + 8}px` },
        make("span", { class: "gd-lead" }, ...flags, ...lead), " ", make("span", { class: "gd-rest" }, ...rest)),
    );
    element.title = element.lastChild.textContent.slice(0, 400);
    Object.assign(element.dataset, { current: this.isCurrent(row), found: app.isFound(row), mark: marks[0]?.[0] ?? "", ahead: Boolean(trace.game) && row > app.cursor });
    return element;
  }

  isCurrent(row) {
    return this.current[0] <= row && row <= this.current[1];
  }

  line(color, width, ...points) {
    const { context } = this;
    Object.assign(context, { strokeStyle: color, lineWidth: width });
    context.beginPath();
    for (let index = 0; index < points.length; index += 2) context.lineTo(points[index], points[index + 1]);
    context.stroke();
  }

  drawLanes(rows, height) {
    const { app, context } = this;
    const yAt = (row) => NAMES_HEIGHT + (bisect(app.shown.length, (place) => app.shown[place] < row) + 0.5) * this.rowHeight - this.drawnTop;
    const bottom = Math.min(yAt(Infinity) - this.rowHeight / 2, height);
    for (const x of this.x.values()) this.line(app.colors.lane, 1, Math.round(x) + 0.5, 0, Math.round(x) + 0.5, bottom);
    const drawn = new Set();
    for (const [node, look, first, last] of app.trace.bands) {
      if (!this.x.has(node) || last < rows[0] || first > rows.at(-1)) continue;
      const [top, wide] = [Math.max(yAt(first), 0), Math.min(look === "inside" ? 9 : 16, this.pitch - 2)];
      const end = Math.min(yAt(last), bottom);
      if (drawn.size === drawn.add(`${node} ${look} ${top} ${end}`).size) continue;
      Object.assign(context, { fillStyle: look === "inside" ? app.colors.accent : look === "network" ? app.colors.bad : app.colors.muted, globalAlpha: BAND_OPACITY[look] });
      context.fillRect(this.x.get(node) - wide / 2, top, wide, end - top);
    }
    context.globalAlpha = 1;
  }

  drawArrows(height) {
    const { trace, places, shown, hiddenTypes } = this.app;
    const [first, last] = this.inSight();
    const emphasized = [];
    for (let place = first; place < shown.length; place++) {
      const row = shown[place];
      const message = trace.received[row];
      const from = message < 0 ? -1 : trace.sentIn[message];
      if (from < 0 || places[from] < 0 || places[from] > last || hiddenTypes.has(trace.messages.type[message])) continue;
      const arrow = [this.x.get(trace.rows.node[from]), this.y(from), this.x.get(trace.rows.node[row]), this.y(row), this.app.colorOf(trace.messages.type[message])];
      if (this.isCurrent(row) || this.isCurrent(from)) emphasized.push(arrow);
      else this.arrow(...arrow, 1.1, arrow[1] < 0 && arrow[3] > height ? 0.25 : 0.6);
    }
    for (const arrow of emphasized) this.arrow(...arrow, 2.2, 1);
  }

  arrow(x1, y1, x2, y2, color, width, opacity) {
    const { context } = this;
    const bend = x1 === x2 ? [x1 + Math.min(this.pitch * 0.45, 16), (y1 + y2) / 2] : []; // a message to the node itself
    const [dx, dy] = [x2 - (bend[0] ?? x1), y2 - (bend[1] ?? y1)];
    const [ux, uy] = [dx / Math.hypot(dx, dy), dy / Math.hypot(dx, dy)];
    const gap = this.rowHeight >= 8 ? 4 : 0;
    const [x, y, size] = [x2 - ux * gap, y2 - uy * gap, gap ? 4 + 2 * width : 0];
    Object.assign(context, { globalAlpha: opacity, fillStyle: color });
    this.line(color, width, x1, y1, ...bend, x - ux * size, y - uy * size);
    context.beginPath();
    for (const side of size ? [0, 0.42, -0.42] : []) context.lineTo(x - (side ? ux * size + side * uy * size : 0), y - (side ? uy * size - side * ux * size : 0));
    context.fill();
    context.globalAlpha = 1;
  }

  // Draw a short line for a message whose other end is not shown. That of a lost message ends in a cross.
  stub(x, y, message, isArriving) {
    const { trace, colors, hiddenTypes } = this.app;
    if (hiddenTypes.has(trace.messages.type[message])) return;
    const other = isArriving ? trace.messages.sender[message] : trace.nodeOf.get(trace.texts[trace.messages.to[message]]);
    const [endX, endY] = [x + Math.min(this.pitch * 0.45, 15) * (this.x.get(other) < x ? -1 : 1), y + (isArriving ? -0.3 : 0.3) * this.rowHeight];
    this.context.setLineDash([2, 2]);
    this.line(this.app.colorOf(trace.messages.type[message]), 1, x, y, endX, endY);
    this.context.setLineDash([]);
    if (isArriving || !(message in trace.lost) || trace.arrivedIn[message] >= 0) return;
    for (const way of [-3, 3]) this.line(colors.bad, 1.5, endX - 3, endY - way, endX + 3, endY + way);
  }

  drawRows(rows, width, isLabelled) {
    const { app, context, rowHeight } = this;
    const { trace, colors, places } = app;
    let numberedY = -Infinity;
    for (const row of rows) {
      const [x, y] = [this.x.get(trace.rows.node[row]), this.y(row)];
      if (!isLabelled && trace.rows.step[row] >= 0 && y - numberedY >= 40) {
        Object.assign(context, { fillStyle: colors.muted, textAlign: "right" });
        context.fillText(trace.rows.step[row], this.left - 8, (numberedY = y) + 4);
      }
      if (!isLabelled && (this.isCurrent(row) || app.isFound(row))) this.line(this.isCurrent(row) ? colors.accent : colors.found, 2, this.left, y, width, y);
      if (x === undefined) {
        this.line(colors.bad, 1, this.left, y, this.right, y);
        continue;
      }
      for (const [what, message] of rowHeight >= 8 ? trace.itemsOf(row) : [])
        if (what <= RECEIVE && !(places[(what === SEND ? trace.arrivedIn : trace.sentIn)[message]] >= 0)) this.stub(x, y, message, what === RECEIVE);
      const radius = Math.min(rowHeight / 2.4, this.isCurrent(row) ? 5 : 3.5);
      const shape = new Path2D();
      if (trace.received[row] < 0) shape.rect(x - radius, y - radius, 2 * radius, 2 * radius);
      else shape.addPath(new Path2D(app.shapeOf(trace.messages.type[trace.received[row]])), new DOMMatrix().translate(x, y).scale(radius / 6));
      context.fillStyle = app.rowColor(row);
      context.fill(shape);
    }
    for (const [kind, row] of trace.marks) {
      if (places[row] < 0 || ["fact", "event", "origin"].includes(kind)) continue;
      const y = this.y(row) + rowHeight / 2;
      context.setLineDash(kind === "violation" ? [] : [5, 3]);
      this.line(kind === "violation" ? colors.bad : colors.turning, 1.5, 0, y, width, y);
    }
  }

  drawNames(width) {
    const { app, context } = this;
    context.setLineDash([]);
    context.fillStyle = app.colors.paper;
    context.fillRect(0, 0, width, NAMES_HEIGHT);
    this.line(app.colors.line, 1, 0, NAMES_HEIGHT - 0.5, width, NAMES_HEIGHT - 0.5);
    Object.assign(context, { fillStyle: app.colors.ink, textAlign: "center", font: `600 ${context.font}` });
    const every = Math.ceil(16 / this.pitch);
    [...this.x].forEach(([node, x], lane) => {
      const [name, fitting] = [app.trace.nameOf(node), Math.max(Math.floor((this.pitch * every) / 6.2), 3)];
      if (lane % every === 0) context.fillText(name.length > fitting ? `${name.slice(0, fitting - 2)}…${name.at(-1)}` : name, x, 15, this.pitch * every - 3);
    });
  }
}

// The whole run from left to right, with one track for each node. It shows where the cursor, marks and matches are.
class Overview {
  constructor(app) {
    this.app = app;
    [this.canvas, this.tracks] = [make("canvas"), make("canvas")];
    this.element = make("div", { class: "gd-overview", role: "slider", "aria-label": "Step", "aria-valuemin": 0, title: "Timeline of the whole run: click or drag to go to a step" }, this.canvas);
    const seek = (event) => {
      const box = this.element.getBoundingClientRect();
      app.goNear(Math.floor(((event.clientX - box.left) / box.width) * app.trace.length));
    };
    this.element.addEventListener("pointerdown", (event) => (this.element.setPointerCapture(event.pointerId), seek(event)));
    this.element.addEventListener("pointermove", (event) => this.element.hasPointerCapture(event.pointerId) && seek(event));
  }

  // Draw what does not depend on the cursor. Rows that share two pixels are drawn once.
  drawTracks() {
    const { trace, colors, places } = this.app;
    const [width, height] = [this.element.clientWidth, this.element.clientHeight];
    const context = clearedContext(this.tracks, width, height);
    const [wide, tall] = [width / trace.length, (height - 10) / trace.lanes.length];
    const top = new Map(trace.lanes.map((node, lane) => [node, 7 + lane * tall]));
    for (const [node, look, first, last] of trace.bands) {
      Object.assign(context, { fillStyle: look === "down" ? colors.muted : look === "inside" ? colors.accent : colors.bad, globalAlpha: 0.8 * BAND_OPACITY[look] });
      context.fillRect(first * wide, top.get(node), (last - first) * wide, tall);
    }
    const drawnAt = new Int32Array(2 * trace.nodes.length + 2).fill(-1);
    for (let row = 0; row < trace.length; row++) {
      const [node, x] = [trace.rows.node[row], Math.floor((row * wide) / 2) * 2];
      const key = 2 * node + 2 + (places[row] < 0);
      if (drawnAt[key] === x) continue;
      drawnAt[key] = x;
      Object.assign(context, { fillStyle: node < 0 ? colors.bad : this.app.rowColor(row), globalAlpha: places[row] < 0 ? 0.22 : 0.9 });
      if (node < 0) context.fillRect(x + wide / 2, 7, 1, height - 10);
      else context.fillRect(x + Math.max(wide / 2 - 5, 0), top.get(node) + 0.5, Math.min(Math.max(wide - 1, wide < 1 ? 2 : 1), 10), Math.max(tall - 1, 1));
    }
    context.globalAlpha = 1;
    for (const [kind, row] of trace.marks) {
      const x = Math.min(Math.max((row + 0.5) * wide, 5), width - 5);
      context.fillStyle = kind === "turning" || kind === "landmark" ? colors.turning : kind === "origin" ? colors.accent : colors.bad;
      context.fill(new Path2D(`M${x - 5} 0h10l-5 8z`));
    }
  }

  draw() {
    const { trace, colors, cursor, shown, found, diagram } = this.app;
    const [width, height] = [this.element.clientWidth, this.element.clientHeight];
    const context = clearedContext(this.canvas, width, height);
    const wide = width / trace.length;
    const [first, last] = diagram.inSight().map((place) => shown[place]);
    Object.assign(context, { fillStyle: colors.accent, globalAlpha: 0.12 });
    context.fillRect(first * wide, 0, Math.max((last + 1 - first) * wide, 2), height);
    context.globalAlpha = 1;
    context.drawImage(this.tracks, 0, 0, width, height);
    context.fillRect(Math.min((cursor + 0.5) * wide - 1, width - 2), 0, 2, height);
    context.fillStyle = colors.found;
    for (let index = 0; index < found.length; ) {
      const x = (found[index] + 0.5) * wide;
      context.fillRect(x - 1, height - 4, 3, 4);
      index = bisect(found.length, (next) => (found[next] + 0.5) * wide < x + 3);
    }
    this.element.setAttribute("aria-valuemax", trace.stepAt(trace.length - 1));
    this.element.setAttribute("aria-valuenow", trace.stepAt(cursor));
  }
}
