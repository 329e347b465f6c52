// Draws the table's open row on the ring: the chunks, the shards, or the paths of a rumour.

/** @import { Point, RingData } from "./types" */
/** @import { RingStage } from "./ring_annotations.js" */
import { html, svg } from "./dom.js";
import { px } from "./format.js";
import { label, pointAt } from "./ring_annotations.js";

const STACK_MAX = 5;

/** Return the room outside the ring, in pixels. @param {number} side the stage's shorter side @param {number} zoom */
export function dataMargin(side, zoom) {
  return (side > 300 * zoom ? 36 : 24) * zoom;
}

/** @param {RingStage} stage */
function pitchOf({ cx, cy, outer }) {
  return (Math.min(cx, cy) - outer) / (STACK_MAX + 1);
}

/** Return one path for the healthy chunks, and one for the others. @param {RingStage} stage @param {RingData} data */
function dotMarks(stage, { dots = [] }) {
  const pitch = Math.min(pitchOf(stage), stage.outer / 20);
  const paths = ["", ""];
  for (const [turn, count, short] of dots) {
    for (let level = 0; level < count; level++) {
      const { x, y } = pointAt(stage, stage.outer + pitch * (level + 1), turn);
      paths[Number(level >= count - short)] += `M${px(x)} ${px(y)}h0`;
    }
  }
  const look = { class: "gs-data-dots", "stroke-width": px(0.85 * pitch) };
  return paths.map((d, index) => svg("path", { ...look, d, "data-short": index > 0 }));
}

/** Return the followed file's chunks as letters. @param {RingStage} stage @param {RingData} data */
function pinMarks(stage, { pins = [] }) {
  const { zoom, outer, band } = stage;
  const gap = (18 * zoom) / (2 * Math.PI * outer);
  const sorted = [...pins].sort(([a], [b]) => a - b);
  // A pin makes way for its predecessor, and leaves room for its successors before the first pin.
  let previous = -Infinity;
  return sorted.map(([turn, letter, isShort], index) => {
    previous = Math.min(Math.max(turn, previous + gap), sorted[0][0] + 1 - (sorted.length - index) * gap);
    const { x, y } = pointAt(stage, outer - band / 2, previous);
    const disc = svg("circle", { cx: px(x), cy: px(y), r: 8.5 * zoom });
    return svg("g", { class: "gs-pin", "data-short": isShort }, disc, label(x, y + 4 * zoom, letter, ""));
  });
}

/** @param {RingStage} stage @param {RingData} data */
function shardMarks(stage, { shards = [] }) {
  const size = 1.4 * pitchOf(stage);
  /** @type {Point[]} */
  const taken = [];
  const isFree = (/** @type {Point} */ { x, y }) => taken.every((at) => Math.hypot(at.x - x, at.y - y) > size);
  return shards.flatMap(([turn, name, isShort]) => {
    const spots = [1, 2.2, 3.4].map((level) => pointAt(stage, stage.outer + size * level, turn));
    const { x, y } = spots.find(isFree) ?? spots[2];
    taken.push({ x, y });
    const box = { x: px(x - size / 2), y: px(y - size / 2), width: px(size), height: px(size) };
    const look = { class: "gs-shard", "data-short": isShort, "data-chosen": Boolean(name) };
    const square = svg("rect", { ...box, ...look, transform: `rotate(${px(360 * turn)} ${px(x)} ${px(y)})` });
    if (!name) return [square];
    const away = Math.sign(x - stage.cx) * 36 * stage.zoom;
    const hasRoom = Math.abs(x + 2 * away - stage.cx) < stage.cx;
    if (hasRoom) return [square, label(x + away, Math.max(y + 4 * stage.zoom, 12 * stage.zoom), name, "gs-data-label")];
    // At the stage's edge, the label moves up or down until it is clear of the ring.
    const inner = Math.min(stage.cx - 60 * stage.zoom, stage.outer);
    const rise = Math.max(Math.sqrt(stage.outer ** 2 - inner ** 2), Math.abs(y - stage.cy)) + 16 * stage.zoom;
    const middle = stage.cx + Math.sign(away) * (stage.cx - 30 * stage.zoom);
    return [square, label(middle, stage.cy + (y > stage.cy ? rise : -rise) + 4 * stage.zoom, name, "gs-data-label")];
  });
}

/** @param {RingStage} stage @param {RingData} data */
function arrowMarks(stage, { arrows = [] }) {
  const { cx, cy, disc, zoom } = stage;
  return arrows.flatMap(([source, target, words]) => {
    const from = stage.nodes.get(source);
    const to = stage.nodes.get(target);
    if (!from || !to || from === to) return [];
    // Neighbours are too close for a straight arrow.
    const bend = Math.hypot(to.x - from.x, to.y - from.y) < 1.1 * stage.reach ? 0.7 : 0.1;
    const via = { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 };
    via.x += (cx - via.x) * bend;
    via.y += (cy - via.y) * bend;
    const [start, end] = [from, to].map(({ x, y }) => {
      const share = (disc + 3) / Math.hypot(via.x - x, via.y - y);
      return `${px(x + (via.x - x) * share)} ${px(y + (via.y - y) * share)}`;
    });
    const angle = (Math.atan2(to.y - via.y, to.x - via.x) * 180) / Math.PI;
    const transform = `translate(${end}) rotate(${px(angle)}) scale(${zoom})`;
    const line = svg("path", { d: `M${start}Q${px(via.x)} ${px(via.y)} ${end}` });
    const tip = svg("polygon", { points: "1,0 -7,-3.5 -7,3.5", transform });
    const text = label((3 * via.x + cx) / 4, (3 * via.y + cy) / 4 + 4 * zoom, words, "gs-data-label");
    return [svg("g", { class: "gs-data-arrow" }, line, tip), ...(words ? [text] : [])];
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
