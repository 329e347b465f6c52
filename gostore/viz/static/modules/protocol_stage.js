// The drawing of a user's protocol. It takes the place of the store's Stage, and has the methods that View calls.
//
// Links, nodes and messages are separate layers, so that a moving message repaints neither of the others. All sizes
// are in units of `zoom` pixels, which the lecture layout raises.

/** @import { Demand } from "./arrangement.js" */
/** @import { Box, Label, Link, Motion, NodeData, Picture, Point, Topology } from "./types" */
import { arrange, boxAround } from "./arrangement.js";
import { html, put, say, svg } from "./dom.js";
import { actorsOf } from "./film_data.js";
import { formatSeconds } from "./format.js";
import { distance } from "./geometry.js";
import { LinkLayer } from "./link_layer.js";
import { MessageLayer } from "./message_layer.js";
import { NodeGlyph } from "./node_glyph.js";

const SCALE_MAX = 32;
const TIMED_MAX = 40; // the arcs of more nodes' timers would distract from their colours
const DRAG_PX = 4;
/** @type {Record<string, number>} */
const ARROW_KEYS = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 };

/**
 * @typedef {object} StageListener
 * @property {(id: string | null) => void} onSelect
 * @property {(id: string) => void} onMessage
 * @property {(link: Link) => void} onLink
 * @property {() => void} onDrawn
 */

export class ProtocolStage {
  /** @param {HTMLElement} root @param {MessageLayer["palette"]} palette @param {StageListener} listener */
  constructor(root, palette, listener) {
    this.root = root;
    this.listener = listener;
    this.id = `gs${Math.random().toString(36).slice(2)}`;
    /** @type {Motion | null} */
    this.motion = null;
    this.arrangedFrom = "";
    this.zoom = 1;
    this.width = this.height = this.motionAtMs = 0;
    this.camera = { x: 0, y: 0, scale: 1 };
    /** @type {Map<string, NodeGlyph>} */
    this.nodes = new Map();
    /** @type {Record<"selected" | "hovered" | "focused", string | null>} */
    this.marked = { selected: null, hovered: null, focused: null };
    /** @type {string | null} */
    this.selectedFlight = null;
    /** The nodes that have received a message since the last motion, and may have restarted their timers. */
    this.woken = new Set();
    /** @type {Demand} */
    this.demand = { letters: [], nodeLetters: [], valueLetters: 0, hasTimers: false };
    this.links = new LinkLayer();
    this.messages = new MessageLayer(this.nodes, palette, listener.onMessage);
    this.nodeLayer = svg("svg", { class: "gs-svg gs-front", role: "group", "aria-label": "Nodes" });
    this.tip = html("div", { class: "gs-tip", role: "tooltip", hidden: "" });
    const layers = [this.links.element, this.messages.canvas, this.nodeLayer, this.messages.element];
    this.element = html("div", { class: "gs-stage gs-network" }, ...layers, this.tip);
    this.listenToPointer();
  }

  // -- what the kernel sends

  /** @param {{ topology?: Topology }} ring */
  setRing(ring) {
    this.ring = ring;
    this.links.topology = ring.topology ?? null;
    this.draw();
  }

  /** @param {Picture} picture */
  apply(picture) {
    const [before, now] = [this.picture, picture].map((one) => JSON.stringify(one?.menu.map(({ chosen }) => chosen)));
    if (before !== now) Object.assign(this.demand, { letters: [], nodeLetters: [], valueLetters: 0 });
    this.picture = picture;
    this.messages.types = picture.types.map(([type]) => type);
    const known = new Set(picture.nodes.map(({ id }) => id));
    for (const [id, node] of this.nodes) {
      if (known.has(id)) continue;
      node.element.remove();
      this.nodes.delete(id);
    }
    for (const data of picture.nodes) (this.nodes.get(data.id) ?? this.addNode(data)).data = data;
    if (this.width) this.draw();
    // The key above the stage may have gained a line.
    if (!this.width || this.element.clientHeight / this.zoom !== this.height) this.layout();
  }

  /** Make room for the labels of a whole film, so that its nodes never move. @param {Picture[]} pictures */
  reserveFor(pictures) {
    Object.assign(this.demand, { letters: [], nodeLetters: [], valueLetters: 0 });
    for (const picture of pictures) this.measureLabels(picture);
  }

  /** @param {Motion} motion */
  setMotion(motion) {
    if (motion === this.motion) return;
    this.motion = motion;
    this.motionAtMs = performance.now();
    this.woken.clear();
    const needsRoom = !this.demand.hasTimers && this.nodes.size <= TIMED_MAX && Object.keys(motion.timers).length > 0;
    this.demand.hasTimers ||= needsRoom;
    if (needsRoom) this.draw();
    else this.drawMotion();
  }

  /** @param {[from: string, to: string, kind: string][]} pulses */
  tick(pulses, slowdown = 1) {
    for (const [, to] of pulses) this.woken.add(to);
    this.messages.addPulses(pulses, slowdown);
  }

  // -- drawing

  layout() {
    if (!this.element.clientWidth) return; // the stage is hidden
    this.width = this.element.clientWidth / this.zoom;
    this.height = this.element.clientHeight / this.zoom;
    for (const layer of [this.links.element, this.nodeLayer, this.messages.element]) {
      put(layer, { viewBox: `0 0 ${this.width} ${this.height}` });
    }
    this.messages.resize(this.width, this.height, this.zoom * devicePixelRatio);
    this.readColors();
    this.draw();
  }

  readColors() {
    const theme = getComputedStyle(this.root).colorScheme === "dark" ? "dark" : "light";
    this.messages.tones = this.messages.palette.tones[theme];
    this.messages.tones.forEach((color, index) => this.root.style.setProperty(`--gs-tone-${index}`, color));
  }

  draw() {
    const { picture, width, height, camera, demand } = this;
    if (!picture || !width) return;
    const labels = this.measureLabels(picture);
    const frame = { width, height, camera, shape: picture.shape };
    const positions = picture.nodes.map(({ x, y }) => ({ x, y }));
    const inputs = JSON.stringify([positions, frame, demand]);
    if (!this.arrangement || inputs !== this.arrangedFrom) this.arrangement = arrange(positions, frame, demand);
    this.arrangedFrom = inputs;
    const { arrangement } = this;
    // Values without their name must all be of one attribute, which the key names.
    const first = labels.find((lines) => lines.length)?.[0][0];
    this.bareLabel = arrangement.plan.isBare && arrangement.plan.lines ? first : undefined;
    picture.nodes.forEach(({ id }, index) => {
      const shown = labels[index].filter(([name]) => this.bareLabel === undefined || name === this.bareLabel);
      this.nodes.get(id)?.draw(arrangement, index, shown);
    });
    this.isIncomplete = demand.letters.length > arrangement.plan.lines;
    this.isIncomplete ||= [...this.nodes.values()].some((node) => node.isIncomplete);
    this.element.style.setProperty("--rim", String(Math.min(2, arrangement.radius / 9)));
    this.links.draw(picture, arrangement);
    this.messages.radius = arrangement.radius;
    const glyphs = [...this.nodes.values()];
    const discs = glyphs.map((node) => boxAround(node, 2 * arrangement.radius + 4, 2 * arrangement.radius + 4));
    /** @type {Box[]} */
    const texts = glyphs.flatMap((node) => node.labelBox ?? []);
    texts.push(...this.links.drawWeights(arrangement.radius, [...discs, ...texts]));
    for (const node of glyphs) if (node.hasRequests) texts.push(...node.drawRequests([...discs, ...texts], frame));
    this.messages.obstacles = { discs, texts };
    this.drawMarks();
    this.drawMotion();
    this.listener.onDrawn();
  }

  /** Return each node's labels. The room for them never shrinks, so the nodes keep still. @param {Picture} picture */
  measureLabels({ nodes }) {
    const { demand } = this;
    const lettersMax = nodes.length <= 8 ? 7 : 5;
    const hasLongNames = nodes.some(({ label }) => label.length > lettersMax && !/^n[\d_]+$/.test(label));
    return nodes.map(({ label, labels }, index) => {
      demand.nodeLetters[index] ??= 0;
      /** @type {Label[]} */
      const lines = hasLongNames ? [["", label], ...labels] : labels;
      lines.forEach(([name, value], row) => {
        const letters = name.length + 1 + value.length;
        demand.letters[row] = Math.max(demand.letters[row] ?? 0, letters);
        demand.nodeLetters[index] = Math.max(demand.nodeLetters[index], letters);
      });
      demand.valueLetters = Math.max(demand.valueLetters, lines[0]?.[1].length ?? 0);
      return lines;
    });
  }

  drawMotion() {
    if (!this.motion || !this.width) return;
    if (this.demand.hasTimers) for (const [id, node] of this.nodes) node.drawTimers(this.timersOf(id), 0);
    this.messages.draw(this.motion, this.selectedFlight);
  }

  /** @param {string} id */
  timersOf(id) {
    return this.motion && Object.hasOwn(this.motion.timers, id) ? this.motion.timers[id] : [];
  }

  /** Let the timers of real processes run down between two reports. */
  runTimers() {
    if (!this.demand.hasTimers) return;
    const elapsedS = (performance.now() - this.motionAtMs) / 1000;
    for (const [id, node] of this.nodes) if (!this.woken.has(id)) node.drawTimers(this.timersOf(id), elapsedS);
  }

  /** Draw the selection and the tooltip. Only one node is in the tab order; the arrow keys reach the others. */
  drawMarks() {
    const { marked } = this;
    if (!this.nodes.has(marked.focused ?? "")) [marked.focused] = this.nodes.keys();
    const actors = new Set(actorsOf(this.picture));
    for (const [id, { element }] of this.nodes) {
      put(element, { tabindex: id === marked.focused ? 0 : -1, "aria-pressed": id === marked.selected });
      put(element, { "data-acts": actors.has(id) });
    }
    const node = this.nodes.get(marked.hovered ?? "");
    this.tip.hidden = !node;
    if (!node) return;
    const timers = this.timersOf(node.data.id).map(([name, leftS]) => `${name} in ${formatSeconds(leftS)}`);
    this.showTip({ x: node.x, y: node.y - node.radius }, [...node.describe(), ...timers.slice(0, 3)].join(" · "));
  }

  /** @param {Point} point @param {string} text */
  showTip({ x, y }, text) {
    say(this.tip, text);
    this.tip.hidden = false;
    const half = this.tip.offsetWidth / 2 + 4;
    this.tip.style.left = `${Math.max(half, Math.min(x * this.zoom, this.element.clientWidth - half))}px`;
    this.tip.style.top = `${Math.max((y - 10) * this.zoom, this.tip.offsetHeight + 4)}px`;
  }

  clear() {
    this.messages.clearPulses();
  }

  close() {
    this.clear();
  }

  // -- mouse and keyboard

  /** @param {Partial<ProtocolStage["marked"]>} changes */
  mark(changes) {
    Object.assign(this.marked, changes);
    this.drawMarks();
  }

  /** @param {string | null} id */
  select(id) {
    this.mark({ selected: id });
  }

  focusNode() {
    this.nodes.get(this.marked.selected ?? this.marked.focused ?? "")?.element.focus({ preventScroll: true });
  }

  /** @param {NodeData} data */
  addNode(data) {
    const node = new NodeGlyph(data);
    const { element } = node;
    const toggle = () => this.listener.onSelect(this.marked.selected === data.id ? null : data.id);
    element.addEventListener("click", toggle);
    element.addEventListener("pointerenter", () => this.mark({ hovered: data.id }));
    element.addEventListener("focus", () => this.mark({ hovered: data.id, focused: data.id }));
    for (const type of ["pointerleave", "blur"]) element.addEventListener(type, () => this.mark({ hovered: null }));
    element.addEventListener("keydown", (event) => {
      const all = [...this.nodes.values()];
      if (event.key in ARROW_KEYS) all.at((all.indexOf(node) + ARROW_KEYS[event.key]) % all.length)?.element.focus();
      else if (event.key === "Enter" || event.key === " ") toggle();
      else if (event.key === "Escape") this.listener.onSelect(null);
      else return;
      event.preventDefault();
    });
    this.nodeLayer.append(element);
    this.nodes.set(data.id, node);
    return node;
  }

  listenToPointer() {
    const background = this.links.element;
    let [pressed, last] = [
      { x: 0, y: 0 },
      { x: 0, y: 0 },
    ];
    background.addEventListener("pointerdown", (event) => (pressed = last = this.pointerOf(event)));
    background.addEventListener("pointerleave", () => this.pointAt(null));
    background.addEventListener("pointermove", (event) => {
      const at = this.pointerOf(event);
      if (event.buttons) this.moveCamera(1, last, at);
      else this.pointAt(at);
      last = at;
    });
    background.addEventListener("click", (event) => {
      if (distance(pressed, this.pointerOf(event)) > DRAG_PX) return;
      const link = this.links.pick(pressed);
      if (link) this.listener.onLink(link);
      else this.listener.onSelect(null);
    });
    this.element.addEventListener("wheel", (event) => {
      if (!event.ctrlKey) return;
      event.preventDefault();
      this.moveCamera(Math.exp(-event.deltaY / 300), this.pointerOf(event));
    });
  }

  /** @param {MouseEvent} event */
  pointerOf({ clientX, clientY }) {
    const { left, top } = this.element.getBoundingClientRect();
    return { x: (clientX - left) / this.zoom, y: (clientY - top) / this.zoom };
  }

  /** @param {Point | null} pointer */
  pointAt(pointer) {
    const link = this.links.pick(pointer);
    this.links.element.style.cursor = link ? "pointer" : "";
    this.tip.hidden = true;
    if (!link || !pointer) return;
    const [a, b, hasFailed] = link;
    const name = `${a} ${this.links.topology?.directed ? "→" : "–"} ${b}`;
    this.showTip(pointer, `${name}: click to ${hasFailed ? "restore" : "cut"} this link`);
  }

  /** Magnify around the selected node, or else the centre. @param {number} factor */
  magnify(factor) {
    const centre = { x: this.width / 2, y: this.height / 2 };
    this.moveCamera(factor, this.nodes.get(this.marked.selected ?? "") ?? centre, centre);
  }

  /** Magnify by `factor`, and move what is at `from` to `to`. @param {number} factor @param {Point} from */
  moveCamera(factor, from, to = from) {
    const old = this.camera;
    const scale = Math.max(1, Math.min(SCALE_MAX, old.scale * factor));
    /** @param {"x" | "y"} axis @param {number} size */
    const offset = (axis, size) => {
      const wanted = to[axis] - ((from[axis] - old[axis]) * scale) / old.scale;
      return Math.min(0, Math.max(size * (1 - scale), wanted));
    };
    this.camera = { scale, x: offset("x", this.width), y: offset("y", this.height) };
    this.draw();
  }
}
