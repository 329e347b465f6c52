// The ring's tokens and chunks, and the clockwise walk from a key to its replicas.
// gostore.viz.cluster.ring_annotations and the store's index compute them.

import { svg } from "./dom.js";
import { clip, px } from "./format.js";
import { polyline } from "./geometry.js";

/** @typedef {[place: number, node: string, rank: number]} Stop */
/** @typedef {{ turn: number, stops: Stop[], strip: Stop[] }} Walk */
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
 * @property {Map<string, { x: number, y: number, data: { color: string } }>} nodes
 */

/** @param {RingStage} stage @param {number} radius @param {number} turn */
export function pointAt({ cx, cy }, radius, turn) {
  return { x: cx + radius * Math.sin(2 * Math.PI * turn), y: cy - radius * Math.cos(2 * Math.PI * turn) };
}

/** @param {RingStage} stage @param {string} node */
function fillOf(stage, node) {
  return `fill: ${stage.nodes.get(node)?.data.color ?? "var(--gs-gone)"}`;
}

/** @param {number} x @param {number} y @param {string} text @param {string} className */
export function label(x, y, text, className) {
  return svg("text", { class: className, x: px(x), y: px(y), "text-anchor": "middle" }, text);
}

/** @param {{ x: number, y: number }} at @param {number} rank @param {number} zoom */
function rankBadge({ x, y }, rank, zoom) {
  const disc = svg("circle", { cx: px(x), cy: px(y), r: 8 * zoom });
  return svg("g", { class: "gs-walk-rank" }, disc, label(x, y + 4 * zoom, String(rank), ""));
}

/**
 * Return the line from a token to the node that stands at it.
 * @param {RingStage} stage @param {number} turn @param {string} name
 */
function stem(stage, turn, name) {
  const node = stage.nodes.get(name);
  if (!node) return []; // The ring can arrive before the picture.
  const d = polyline(pointAt(stage, stage.outer, turn), node);
  return [svg("path", { class: "gs-stem", "data-token": name, d, style: `stroke: ${node.data.color}` })];
}

/** @param {RingStage} stage @param {[turn: number, lacksCopy: boolean][]} chunks */
export function chunkMarks(stage, chunks) {
  return chunks.flatMap(([turn, lacksCopy]) => {
    const { x, y } = pointAt(stage, stage.outer - stage.band / 2, turn);
    const centre = { cx: px(x), cy: px(y) };
    const alarm = lacksCopy ? [svg("circle", { class: "gs-lacks-copy", ...centre, r: 7 * stage.zoom })] : [];
    return [...alarm, svg("circle", { class: "gs-chunk", ...centre, r: 3.5 * stage.zoom })];
  });
}

/** @param {RingStage} stage @param {[turn: number, node: string, nameTurn: number][]} tokens */
export function tokenMarks(stage, tokens) {
  const { outer, band, zoom } = stage;
  if (stage.discShare) return tokens.flatMap(([turn, node]) => stem(stage, turn, node));
  return tokens.map(([turn, node, nameTurn]) => {
    const dot = pointAt(stage, outer - band / 2, turn);
    const name = pointAt(stage, outer + 19 * zoom, nameTurn);
    return svg(
      "g",
      { class: "gs-token", "data-token": node },
      svg("circle", { cx: px(dot.x), cy: px(dot.y), r: 7.5 * zoom, style: fillOf(stage, node) }),
      label(name.x, name.y + 4 * zoom, clip(node, 6), ""),
    );
  });
}

/**
 * Return an arrow along the ring with a head at each replica, and the magnified walk if its arcs are small.
 * @param {RingStage} stage @param {Walk} walk
 */
export function walkMarks(stage, { turn, stops, strip }) {
  const { zoom } = stage;
  const radius = stage.discShare ? stage.outer + 16 * zoom : stage.outer - stage.band - 10 * zoom;
  const length = stops[stops.length - 1][0];
  const parts = 1 + Math.floor(120 * length);
  const points = Array.from({ length: parts + 1 }, (_, part) => pointAt(stage, radius, turn + (length * part) / parts));
  const arc = svg("path", { class: "gs-walk-arc", d: polyline(...points) });
  const heads = (strip.length ? stops.slice(-1) : stops.filter(([, , rank]) => rank)).map(([place]) => {
    const { x, y } = pointAt(stage, radius, turn + place);
    const transform = `translate(${px(x)} ${px(y)}) rotate(${px(360 * (turn + place))}) scale(${zoom})`;
    return svg("path", { class: "gs-walk-head", d: "M2 0L-8-5V5Z", transform });
  });
  return [arc, ...heads, ...(strip.length ? [magnified(stage, strip)] : [])];
}

/** @param {RingStage} stage @param {Stop[]} strip */
function magnified(stage, strip) {
  const { cx, cy, zoom } = stage;
  const width = Math.max(120 * zoom, Math.min(220 * zoom, 1.8 * (stage.reach - stage.disc) - 36 * zoom));
  const left = cx - width / 2;
  const box = { x: left - 16 * zoom, y: cy - 42 * zoom, width: width + 32 * zoom, height: 72 * zoom, rx: 8 };
  const marks = strip.flatMap(([fraction, node, rank], index) => {
    const from = left + (strip[index - 1]?.[0] ?? 0) * width;
    const to = left + fraction * width;
    const band = { x: px(from), y: px(cy - 4 * zoom), width: px(to - from - 1), height: 10 * zoom };
    return [
      svg("rect", { ...band, style: fillOf(stage, node) }),
      label(to, cy - 10 * zoom, clip(node, 4), rank ? "gs-stop" : "gs-stop gs-passed"),
      ...(rank ? [rankBadge({ x: to, y: cy + 18 * zoom }, rank, zoom)] : []),
    ];
  });
  return svg(
    "g",
    { class: "gs-strip" },
    svg("rect", { class: "gs-strip-box", ...box }),
    label(cx, cy - 28 * zoom, "clockwise, magnified →", "gs-passed"),
    ...marks,
    svg("path", { class: "gs-tick", d: polyline({ x: left, y: cy - 7 * zoom }, { x: left, y: cy + 10 * zoom }) }),
    label(left, cy - 10 * zoom, "key", ""),
  );
}
