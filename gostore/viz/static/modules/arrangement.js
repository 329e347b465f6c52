// Decides where the nodes go on the stage, how large they are, and how much of their labels fits beside them.
//
// The plans are tried from the most to the least detailed: all lines, fewer lines, the first value without its name,
// and no labels. The first plan in which no label overlaps another label or a node wins.
// All nodes get the same room if possible, so that a growing value moves no label. Otherwise each gets what it needs.

/** @import { Box, Point, Shape } from "./types" */
import { fitInto, typicalGap } from "./geometry.js";

export const LINE_PX = 14;
export const LETTER_PX = 6.7;
const LABELLED_MAX = 150; // of the nodes in sight
const STRETCH_MAX = { circle: 2.4, ring: 1.5, line: 1, map: 1, free: 2.4 };

/**
 * @typedef {object} Demand The room that the labels would like to have.
 * @property {number[]} letters of the longest label in each line
 * @property {number[]} nodeLetters of the longest label of each node
 * @property {number} valueLetters of the longest value in the first line
 * @property {boolean} hasTimers
 *
 * @typedef {{ lines: number, letters: number, isBare: boolean }} Plan
 * @typedef {Box & { anchor: "start" | "middle" | "end" }} LabelBox
 * @typedef {{ width: number, height: number, shape: Shape, camera: Point & { scale: number } }} Frame
 * @typedef {ReturnType<typeof arrange>} Arrangement
 */

/** @param {Box} a @param {Box} b */
export function overlap(a, b) {
  return a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height;
}

/** @param {Point} centre @param {number} width @param {number} height @returns {Box} */
export function boxAround({ x, y }, width, height) {
  return { x: x - width / 2, y: y - height / 2, width, height };
}

/**
 * Return the box for a line of text around the first of some centres at which it covers nothing.
 * @param {Point[]} centres @param {number} width @param {Box[]} taken @param {{ width: number, height: number }} stage
 */
export function freeBox(centres, width, taken, stage) {
  return centres
    .map(({ x, y }) => boxAround({ x: Math.max(width / 2, Math.min(x, stage.width - width / 2)), y }, width, LINE_PX))
    .find((box) => box.y >= 0 && box.y + LINE_PX <= stage.height && !taken.some((other) => overlap(box, other)));
}

/** @param {Point[]} positions @param {Frame} frame @param {Demand} demand */
export function arrange(positions, frame, demand) {
  const none = { lines: 0, letters: 0, isBare: true };
  const plain = placeNodes(positions, frame, none, demand);
  const isCrowded = plain.points.filter((point) => isInSight(point, frame)).length > LABELLED_MAX;
  for (const plan of isCrowded ? [] : plansFor(demand)) {
    const placed = placeNodes(positions, frame, plan, demand);
    if (placed.radius < 0.65 * plain.radius) continue;
    const equal = positions.map(() => plan.letters);
    const needed = positions.map((_, index) => Math.min(plan.letters, demand.nodeLetters[index]));
    for (const letters of [equal, needed]) {
      const boxes = placeLabels(placed, plan.lines, letters, frame);
      const missing = placed.points.filter((point, index) => !boxes[index] && isInSight(point, frame)).length;
      if (missing <= (plan.isBare ? positions.length / 3 : 0)) return { ...placed, plan, boxes };
    }
  }
  return { ...plain, plan: none, boxes: positions.map(() => null) };
}

/** @param {Demand} demand @returns {Plan[]} */
function plansFor({ letters, valueLetters }) {
  const plans = [];
  for (let lines = letters.length; lines > 0; lines--) {
    const longest = Math.max(...letters.slice(0, lines));
    const widths = new Set([38, 28, 22, 17].map((width) => Math.min(width, longest)));
    for (const width of widths) plans.push({ lines, letters: width, isBare: false });
  }
  if (letters.length) plans.push({ lines: 1, letters: Math.min(valueLetters, 10), isBare: true });
  return plans;
}

/** @param {number} count */
function radiusMax(count) {
  if (count <= 8) return 28;
  return count <= 16 ? 20 : 14;
}

/** @param {Point} point @param {Frame} frame */
function isInSight({ x, y }, { width, height }) {
  return x >= 0 && x <= width && y >= 0 && y <= height;
}

/** @param {Point[]} positions @param {Frame} frame @param {Plan} plan @param {Demand} demand */
function placeNodes(positions, { width, height, shape, camera }, plan, { hasTimers }) {
  const largest = Math.min(radiusMax(positions.length), 0.3 * Math.sqrt((width * height) / positions.length));
  /** @param {number} radius */
  const rimOf = (radius) => radius + 2 + (hasTimers ? 0.36 * radius : 0);
  const x = Math.max(rimOf(largest), Math.min((plan.letters * LETTER_PX) / 2, width / 5)) + 10;
  const y = rimOf(largest) + plan.lines * LINE_PX + 4;
  const fit = fitInto(positions, { x, y, width: width - 2 * x, height: height - 2 * y }, STRETCH_MAX[shape]);
  /** @param {Point} position */
  const project = (position) => {
    const point = fit(position);
    return { x: point.x * camera.scale + camera.x, y: point.y * camera.scale + camera.y };
  };
  const points = positions.map(project);
  const share = shape === "circle" || positions.length > LABELLED_MAX ? 0.38 : 0.31;
  const radius = Math.max(
    Math.min(0.6 * largest, 4.5),
    Math.min(largest * camera.scale, 28, share * typicalGap(points)),
  );
  return { points, radius, rim: rimOf(radius), project };
}

/**
 * Give each node the first free place around it, or null.
 * @param {{ points: Point[], rim: number }} placed @param {number} lines
 * @param {number[]} letters the width of each node's labels
 * @param {Frame} frame
 * @returns {(LabelBox | null)[]}
 */
function placeLabels({ points, rim }, lines, letters, frame) {
  const height = lines * LINE_PX;
  const half = 0.85 * rim; // a disc does not fill the corners of its square
  const taken = points.map(({ x, y }) => ({ x: x - half, y: y - half, width: 2 * half, height: 2 * half }));
  const isRound = frame.shape === "circle" || frame.shape === "ring";
  return points.map(({ x, y }, index) => {
    if (!isInSight({ x, y }, frame)) return null;
    const width = letters[index] * LETTER_PX + 4;
    /** @type {LabelBox[]} */
    const [below, above, right, left] = [
      { x: x - width / 2, y: y + rim, width, height, anchor: "middle" },
      { x: x - width / 2, y: y - rim - height, width, height, anchor: "middle" },
      { x: x + rim + 2, y: y - height / 2, width, height, anchor: "start" },
      { x: x - rim - 2 - width, y: y - height / 2, width, height, anchor: "end" },
    ];
    const vertical = isRound && y < frame.height / 2 + 1 ? [above, below] : [below, above];
    const horizontal = x < frame.width / 2 ? [left, right] : [right, left];
    // On the flanks of a ring, the arrows to the neighbours run above and below a node.
    const isOnFlank = isRound && points.length > 6 && Math.abs(y / frame.height - 0.5) < 0.33;
    const free = [...(isOnFlank ? [horizontal[0]] : []), vertical[0], ...horizontal, vertical[1]].find(
      (box) =>
        isInSight(box, frame) &&
        isInSight({ x: box.x + width, y: box.y + height }, frame) &&
        !taken.some((other) => overlap(box, other)),
    );
    if (free) taken.push(free);
    return free ?? null;
  });
}
