// The messages. Those that can be opened are elements. A canvas has the other messages in flight, and the pulses:
// animations of messages that were too fast to be seen in flight.

/** @import { Box, Flight, Motion, Point } from "./types" */
import { boxAround, freeBox, overlap } from "./arrangement.js";
import { html, put, say, svg } from "./dom.js";
import { clip, px, tone } from "./format.js";
import { between, distance } from "./geometry.js";

/** @typedef {{ outline: string, stroke: string, width: number }} Cross */
/** @typedef {{ tones: Record<string, string[]>, shapes: string[], cross: Cross, clients: string }} Palette */

const CLIENTS = { x: 46, y: 20 };
const LAYERS = /^([A-Z_]\w*\/)+/; // the classes with which the type of a layer's message begins
const NAMED_MAX = 10; // of more messages in flight, only one of each type is named
const PULSES_MAX = 240;
const PULSE_MS = 450;
const FRAME_MS = 40; // without a GPU, each frame costs CPU time
const NAME_OFFSETS = [-17, 17, 0, -31, 31, -45, 45]; // from a message to the middle of its name
const DETOURS = [0, 0.08, -0.08, 0.16, -0.16, 0.24, -0.24, 0.35, -0.35, 0.5, 0.7]; // along its link, past labels

/** @param {Flight} flight */
function nameOf({ type, fields }) {
  return clip(type.replace(LAYERS, ""), 20) + (fields ? ` · ${fields}` : "");
}

export class MessageLayer {
  /** @param {Map<string, Point>} nodes @param {Palette} palette @param {(id: string) => void} onOpen */
  constructor(nodes, palette, onOpen) {
    this.nodes = nodes;
    this.palette = palette;
    this.shapes = palette.shapes.map((path) => ({ path, drawn: new Path2D(path) }));
    this.onOpen = onOpen;
    this.radius = this.frame = this.width = this.height = 0;
    /** @type {string[]} */
    this.types = [];
    /** @type {string[]} */
    this.tones = [];
    /** @type {Map<string, SVGGElement>} */
    this.flights = new Map();
    /** @type {Motion["dots"]} */
    this.dots = [];
    /** @type {{ from: string, to: string, kind: string, startMs: number, lastsMs: number }[]} */
    this.pulses = [];
    this.isBlank = true;
    /** @type {{ discs: Box[], texts: Box[] }} What the nodes and links have taken. */
    this.obstacles = { discs: [], texts: [] };
    this.canvas = html("canvas", { class: "gs-canvas", "aria-hidden": true });
    this.pen = /** @type {CanvasRenderingContext2D} */ (this.canvas.getContext("2d"));
    this.clients = svg(
      "g",
      { class: "gs-client", visibility: "hidden" },
      svg("rect", { x: CLIENTS.x - 30, y: CLIENTS.y - 12, width: 60, height: 24, rx: 6 }),
      svg("text", { x: CLIENTS.x, y: CLIENTS.y + 4, "text-anchor": "middle" }, palette.clients),
    );
    this.element = svg("svg", { class: "gs-svg gs-front gs-flights", role: "group", "aria-label": "Messages" });
    this.element.append(this.clients);
  }

  /** @param {number} width @param {number} height @param {number} pixelsPerUnit */
  resize(width, height, pixelsPerUnit) {
    this.width = width;
    this.height = height;
    put(this.canvas, { width: Math.round(width * pixelsPerUnit), height: Math.round(height * pixelsPerUnit) });
    this.pen.setTransform(pixelsPerUnit, 0, 0, pixelsPerUnit, 0, 0);
  }

  get scale() {
    return Math.max(0.24, Math.min(1, this.radius / 22));
  }

  /** @param {string} id */
  pointOf(id) {
    return this.nodes.get(id) ?? CLIENTS;
  }

  /** @param {number} type its index, or -1 for a client's request */
  shapeOf(type) {
    return this.shapes[Math.max(type, 0) % this.shapes.length];
  }

  /** @param {Motion} motion @param {string | null} selected */
  draw({ flights, dots }, selected) {
    const known = new Set(flights.map(({ id }) => id));
    for (const [id, element] of this.flights) {
      if (known.has(id)) continue;
      element.remove();
      this.flights.delete(id);
    }
    put(this.element, { "data-crowded": dots.length > 0 });
    put(this.clients, { visibility: flights.some(({ from }) => !from) ? "visible" : "hidden" });
    /** @param {Flight} flight */
    const lengthOf = ({ from, to }) => distance(this.pointOf(from), this.pointOf(to));
    const taken = [...this.obstacles.discs, ...this.obstacles.texts];
    if (flights.some(({ from }) => !from)) taken.push(boxAround(CLIENTS, 60, 24));
    /** @type {[SVGGElement, Flight, Point][]} */
    const toName = [];
    flights.forEach((flight, index) => {
      const { from, to, progress } = flight;
      // Messages that travel together are drawn side by side. Of equal messages, only the longest way is named.
      const earlier = flights.slice(0, index).filter((other) => other.from === from && other.to === to);
      const lane = earlier.filter((other) => Math.abs(other.progress - progress) < 0.15).length;
      const ofType = flights.filter((other) => other.type === flight.type);
      const isCrowded = flights.length > NAMED_MAX;
      const broadcast = ofType.filter((other) => isCrowded || other.fields === flight.fields);
      const named = broadcast.reduce((best, other) => (lengthOf(other) > lengthOf(best) + 1 ? other : best));
      const element = this.flights.get(flight.id) ?? this.addFlight(flight);
      const at = this.placeFlight(element, flight, lane);
      taken.push(boxAround(at, 16 * this.scale, 16 * this.scale));
      if (named === flight) toName.push([element, flight, at]);
      else put(element, { "data-named": false });
      put(element, { "aria-pressed": flight.id === selected, "data-lost": Boolean(flight.is_lost) });
    });
    if (toName.length) this.pen.font = `600 11px ${getComputedStyle(this.element).fontFamily}`;
    for (const [element, flight, at] of toName) {
      put(element, { "data-named": this.placeName(element.children[2], flight, at, taken) });
    }
    this.dots = dots;
    this.paint();
  }

  /** @param {SVGGElement} element @param {Flight} flight @param {number} lane */
  placeFlight(element, flight, lane) {
    const [from, to] = [this.pointOf(flight.from), this.pointOf(flight.to)];
    const aside = (6 * this.scale + 14 * lane) * this.scale;
    const fractions = DETOURS.map((detour) => Math.max(0.1, Math.min(0.15 + 0.7 * flight.progress + detour, 0.9)));
    const places = fractions.map((fraction) => between(from, to, this.radius, fraction, aside));
    const size = 16 * this.scale;
    /** @param {Point} place */
    const isFree = (place) => !this.obstacles.texts.some((text) => overlap(boxAround(place, size, size), text));
    let at = places.find(isFree) ?? places[0];
    if (from === to) at = { x: to.x - 1.4 * this.radius - aside, y: to.y };
    const degrees = (Math.atan2(to.y - from.y, to.x - from.x) * 180) / Math.PI;
    const color = tone(flight.from ? this.types.indexOf(flight.type) : -1);
    put(element, { style: `transform: translate(${px(at.x)}px, ${px(at.y)}px); --c: ${color}` });
    const shape = this.shapeOf(flight.from ? this.types.indexOf(flight.type) : -1);
    put(element.children[0], { d: shape.path, transform: `rotate(${px(degrees)}) scale(${this.scale})` });
    put(element.children[1], { r: px(14 * this.scale) });
    return at;
  }

  /**
   * Put a message's name, or else only its type, at a free place near it. Return whether there is one.
   * @param {Element} text @param {Flight} flight @param {Point} at @param {Box[]} taken
   */
  placeName(text, flight, at, taken) {
    for (const name of [nameOf(flight), nameOf({ ...flight, fields: "" })]) {
      const width = this.pen.measureText(name).width + 4;
      const shifts = [0, width / 4, -width / 4, width / 2 + 12, -width / 2 - 12];
      const centres = NAME_OFFSETS.flatMap((offset) => shifts.map((shift) => ({ x: at.x + shift, y: at.y + offset })));
      const box = freeBox(centres, width, taken, this);
      if (!box) continue;
      taken.push(box);
      say(text, name);
      put(text, { x: px(box.x + width / 2 - at.x), y: px(box.y - at.y + 11) });
      return true;
    }
    return false;
  }

  /** @param {Flight} flight */
  addFlight(flight) {
    const { id, type, fields, from, to } = flight;
    const suffix = fields ? ` · ${fields}` : "";
    const label = `${type}${suffix} from ${from || "a client"} to ${to}`;
    const element = svg(
      "g",
      { class: "gs-flight", role: "button", tabindex: 0, "data-type": type, "aria-label": label },
      svg("path"),
      svg("circle"),
      svg("text", { y: -12, "text-anchor": "middle" }, nameOf(flight)),
    );
    element.addEventListener("pointerdown", () => this.onOpen(id));
    element.addEventListener("keydown", (event) => event.key === "Enter" && this.onOpen(id));
    this.element.append(element);
    this.flights.set(id, element);
    return element;
  }

  /** @param {[from: string, to: string, kind: string][]} pulses @param {number} slowdown */
  addPulses(pulses, slowdown) {
    if (document.hidden || matchMedia("(prefers-reduced-motion: reduce)").matches) return;
    pulses.slice(0, PULSES_MAX - this.pulses.length).forEach(([from, to, kind], index) => {
      const startMs = performance.now() + ((61.8 * index) % 100); // the messages of one update were not simultaneous
      if (from !== to) this.pulses.push({ from, to, kind, startMs, lastsMs: slowdown * PULSE_MS });
    });
    this.scheduleFrame();
  }

  scheduleFrame() {
    if (this.frame || !this.pulses.length) return;
    this.frame = setTimeout(() => {
      this.frame = 0;
      this.paint();
      this.scheduleFrame();
    }, FRAME_MS);
  }

  paint() {
    const nowMs = performance.now();
    this.pulses = this.pulses.filter(({ startMs, lastsMs }) => nowMs < startMs + lastsMs);
    if (!this.isBlank) this.pen.clearRect(0, 0, 1e5, 1e5);
    this.isBlank = !this.pulses.length && !this.dots.length;
    for (const [from, to, type, progress] of this.dots) this.paintDot(from, to, `type:${type}`, 0.15 + 0.7 * progress);
    for (const { from, to, kind, startMs, lastsMs } of this.pulses) {
      if (nowMs >= startMs) this.paintDot(from, to, kind, (nowMs - startMs) / lastsMs);
    }
  }

  /** @param {string} from @param {string} to @param {string} kind @param {number} fraction */
  paintDot(from, to, kind, fraction) {
    const { pen } = this;
    const reached = kind === "drop" ? Math.min(1.6 * fraction, 0.6) : fraction;
    const [start, end] = [this.pointOf(from), this.pointOf(to)];
    const { x, y } = between(start, end, this.radius, reached, 3 * this.scale);
    if (kind === "drop") {
      const { outline, stroke, width } = this.palette.cross;
      Object.assign(pen, { strokeStyle: stroke, lineWidth: width });
      pen.stroke(new Path2D(`M${x} ${y}${outline}`));
      return;
    }
    const type = this.types.findIndex((name) => kind === `type:${name}`);
    pen.fillStyle = this.tones[type] ?? "gray";
    pen.save();
    pen.translate(x, y);
    pen.rotate(Math.atan2(end.y - start.y, end.x - start.x));
    pen.scale(0.8 * this.scale, 0.8 * this.scale);
    pen.fill(this.shapeOf(type).drawn);
    pen.restore();
  }

  clearPulses() {
    this.pulses = [];
    this.paint();
  }
}
