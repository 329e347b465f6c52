// Places the marks of the ring: tokens, chunks, a key's walk, and the table's open row.
// gostore.viz.symbols has their shapes and colours.

/** @import { Point, RingData } from "./types" */
/** @import { Layout } from "./sketch_layer.js" */
import { html, svg } from "./dom.js";
import { clip, px } from "./format.js";
import { arrow, between, distance, polyline } from "./geometry.js";

/** @typedef {{ turn: number, stops: [number, string, number][], heads: number[], magnified: Layout[] }} Walk */
/**
 * @typedef {object} RingStage
 * @property {number} cx
 * @property {number} cy
 * @property {number} outer
 * @property {number} band
 * @property {number} zoom
 * @property {number} reach the distance of the nodes from the centre
 * @property {number} disc
 * @property {number | null} discShare `disc` as a fraction of `reach`, if the nodes stand at their tokens
 * @property {Map<string, Point & { data: { color: string } }>} nodes
 * @property {Record<string, string>} outlines of the symbols
 * @property {Record<string, string>} themed the CSS colour for each colour of the light palette
 */

const STACK_MAX = 5;
const PITCH_PX = 4.7; // the distance of stacked chunks at which the symbols outside the ring have their own size

/** Return the room outside the ring, in pixels. @param {number} side the stage's shorter side @param {number} zoom */
export function dataMargin(side, zoom) {
  return (side > 300 * zoom ? 36 : 24) * zoom;
}

/** @param {RingStage} stage @param {number} offset from the ring's outer edge @param {number} turn */
function pointAt({ cx, cy, outer }, offset, turn) {
  const angle = 2 * Math.PI * turn;
  return { x: cx + (outer + offset) * Math.sin(angle), y: cy - (outer + offset) * Math.cos(angle) };
}

/** @param {RingStage} stage @param {string} name @param {Point[]} points */
function symbols({ outlines, zoom }, name, points, scale = zoom) {
  const d = points.map(({ x, y }) => `M${px(x / scale)} ${px(y / scale)}${outlines[name]}`).join("");
  return svg("path", { class: `gs-${name}`, d, transform: `scale(${scale})` });
}

/** @param {RingStage} stage @param {Point} at @param {string} text @param {string} className */
function label({ zoom }, { x, y }, text, className) {
  return svg("text", { class: className, x: px(x), y: px(y + 4 * zoom), "text-anchor": "middle" }, text);
}

/** @param {RingStage} stage @param {[turn: number, lacksCopy: boolean][]} chunks */
export function chunkMarks(stage, chunks) {
  return chunks.flatMap(([turn, lacksCopy]) => {
    const names = lacksCopy ? ["lacks-copy", "chunk"] : ["chunk"];
    return names.map((name) => symbols(stage, name, [pointAt(stage, -stage.band / 2, turn)]));
  });
}

/** @param {RingStage} stage @param {[turn: number, node: string, nameTurn: number][]} tokens */
export function tokenMarks(stage, tokens) {
  return tokens.flatMap(([turn, name, nameTurn]) => {
    const node = stage.nodes.get(name);
    if (!node) return []; // The ring can arrive before the picture.
    const style = `--c: ${node.data.color}`;
    if (stage.discShare) return [svg("path", { class: "gs-stem", d: polyline(pointAt(stage, 0, turn), node), style })];
    const text = label(stage, pointAt(stage, 19 * stage.zoom, nameTurn), clip(name, 6), "gs-token-name");
    return [svg("g", { style }, symbols(stage, "token", [pointAt(stage, -stage.band / 2, turn)]), text)];
  });
}

/** Return an arrow along the ring, and the magnified walk. @param {RingStage} stage @param {Walk} walk */
export function walkMarks(stage, { turn, stops, heads, magnified }) {
  const { zoom } = stage;
  const at = pointAt.bind(null, stage, stage.discShare ? 16 * zoom : -stage.band - 10 * zoom);
  const length = stops[stops.length - 1][0];
  const parts = 1 + Math.floor(120 * length);
  const points = Array.from({ length: parts + 1 }, (_, part) => at(turn + (length * part) / parts));
  const tips = heads.map((end) => arrow(at(end - 0.01), at(end + 0.002), 0, 10 * zoom).head);
  const sketch = magnified.find(({ width }) => width * zoom <= 1.8 * (stage.reach - stage.disc)) ?? magnified.at(-1);
  const line = svg("path", { class: "gs-walk-arc", d: polyline(...points) });
  const head = svg("path", { class: "gs-head-of-arrow", d: tips.join("") });
  return sketch ? [line, head, centred(stage, sketch)] : [line, head];
}

/** Copy a sketch of rectangles and texts into the centre. @param {RingStage} stage @param {Layout} sketch */
function centred({ cx, cy, zoom, themed }, sketch) {
  const elements = sketch.shapes.flatMap(([tag, { fill, stroke = "none", rx = 0 }, rows]) =>
    rows.map((row) => {
      const [x, y, width, height] = row.map((value) => zoom * Number(value));
      const style = `fill: ${themed[fill] ?? fill}; stroke: ${themed[stroke] ?? stroke}`;
      if (tag === "text") return svg("text", { x, y, style, "text-anchor": "middle" }, String(row[2]));
      return svg("rect", { x, y, width, height, rx: zoom * Number(rx), style });
    }),
  );
  const transform = `translate(${cx - (zoom * sketch.width) / 2} ${cy - (zoom * sketch.height) / 2})`;
  return svg("g", { class: "gs-strip", transform }, ...elements);
}

/** @param {RingStage} stage */
function pitchOf({ cx, cy, outer }) {
  return (Math.min(cx, cy) - outer) / (STACK_MAX + 1);
}

/** @param {RingStage} stage @param {RingData} data */
function dotMarks(stage, { dots = [] }) {
  const pitch = Math.min(pitchOf(stage), stage.outer / 20);
  /** @type {Record<string, Point[]>} */
  const stacks = { "stacked-chunk": [], "short-chunk": [] };
  for (const [turn, count, short] of dots) {
    for (let level = 1; level <= count; level++) {
      stacks[level > count - short ? "short-chunk" : "stacked-chunk"].push(pointAt(stage, pitch * level, turn));
    }
  }
  return Object.entries(stacks).map(([name, points]) => symbols(stage, name, points, pitch / PITCH_PX));
}

/** Return the followed file's chunks as letters. @param {RingStage} stage @param {RingData} data */
function pinMarks(stage, { pins = [] }) {
  const gap = (18 * stage.zoom) / (2 * Math.PI * stage.outer);
  const sorted = [...pins].sort(([a], [b]) => a - b);
  // A pin makes way for its predecessor, and leaves room for its successors before the first pin.
  let previous = -Infinity;
  return sorted.flatMap(([turn, letter, isShort], index) => {
    previous = Math.min(Math.max(turn, previous + gap), sorted[0][0] + 1 - (sorted.length - index) * gap);
    const at = pointAt(stage, -stage.band / 2, previous);
    return [symbols(stage, isShort ? "short-badge" : "badge", [at]), label(stage, at, letter, "gs-letter")];
  });
}

/** @param {RingStage} stage @param {RingData} data */
function shardMarks(stage, { shards = [] }) {
  const { cx, cy, outer, zoom } = stage;
  const size = 1.4 * pitchOf(stage);
  /** @type {Point[]} */
  const taken = [];
  return shards.flatMap(([turn, name, isShort]) => {
    const spots = [1, 2.2, 3.4].map((level) => pointAt(stage, size * level, turn));
    const { x, y } = spots.find((spot) => taken.every((other) => distance(spot, other) > 1.15 * size)) ?? spots[2];
    taken.push({ x, y });
    const square = symbols(stage, isShort ? "short-shard" : name ? "chosen-shard" : "shard", [{ x, y }], size / 8);
    if (!name) return [square];
    const away = Math.sign(x - cx) * 36 * zoom;
    let at = { x: x + away, y: Math.max(y, 8 * zoom) };
    if (Math.abs(x + 2 * away - cx) >= cx) {
      // At the stage's edge, the label moves up or down until it is clear of the ring.
      const rise = Math.max(Math.sqrt(outer ** 2 - Math.min(cx - 60 * zoom, outer) ** 2), Math.abs(y - cy)) + 16 * zoom;
      at = { x: cx + Math.sign(away) * (cx - 30 * zoom), y: cy + (y > cy ? rise : -rise) };
    }
    return [square, label(stage, at, name, "gs-data-label")];
  });
}

/** @param {RingStage} stage @param {RingData} data */
function arrowMarks(stage, { arrows = [] }) {
  return arrows.flatMap(([source, target, words]) => {
    const from = stage.nodes.get(source);
    const to = stage.nodes.get(target);
    if (!from || !to || from === to) return [];
    const length = distance(from, to);
    const toCentre = ((stage.cx - from.x) * (to.y - from.y) - (stage.cy - from.y) * (to.x - from.x)) / length;
    const share = length < 1.1 * stage.reach ? 0.7 : 0.1; // Neighbours are too close for a straight arrow.
    const { shaft, head } = arrow(from, to, stage.disc + 3, 8 * stage.zoom, (share * toCentre) / 2);
    const line = svg("path", { class: "gs-data-arrow", d: shaft });
    const text = label(stage, between(from, to, 0, 0.5, (0.25 + 0.75 * share) * toCentre), words, "gs-data-label");
    return [line, svg("path", { class: "gs-head-of-arrow", d: head }), ...(words ? [text] : [])];
  });
}

/** @param {RingStage} stage @param {RingData} data */
export function dataMarks(stage, data) {
  return [dotMarks, shardMarks, pinMarks, arrowMarks].flatMap((draw) => /** @type {Node[]} */ (draw(stage, data)));
}

/** Move each label off other text, or else remove it; the table has the same facts. @param {Element} stage */
export function separateLabels(stage) {
  for (const text of stage.querySelectorAll(".gs-data-label")) {
    const others = [...stage.querySelectorAll("text, .gs-disc, .gs-totals span, .gs-services, .gs-ring-note")]
      .filter((other) => other !== text && getComputedStyle(other).visibility === "visible")
      .concat(...stage.querySelectorAll(".gs-client rect")) // which appears with the next request
      .map((other) => other.getBoundingClientRect());
    const { left, right, top, bottom, height } = text.getBoundingClientRect();
    const limit = stage.getBoundingClientRect();
    const inColumn = others.filter((box) => box.left < right && box.right > left);
    const shift = [0, height, -height, 2 * height, -2 * height]
      .filter((dy) => top + dy >= limit.top && bottom + dy <= limit.bottom)
      .find((dy) => inColumn.every((box) => box.top >= bottom + dy || box.bottom <= top + dy));
    if (shift === undefined) text.remove();
    else text.setAttribute("dy", px(shift));
  }
}

/** Return the figures for the stage's lower corners. @param {RingData} data */
export function totals({ total, alarm }) {
  return [total, alarm].map((one) => (one ? html("span", {}, html("b", {}, one[0]), one[1]) : html("span")));
}
