// Points, lines and arrows, in pixels.

/** @import { Box, Point } from "./types" */
import { px } from "./format.js";

/**
 * Scale points into a box. One axis is stretched at most `stretchMax` times as much as the other.
 * @param {Point[]} points
 * @param {Box} box
 * @param {number} stretchMax
 * @returns {(point: Point) => Point}
 */
export function fitInto(points, box, stretchMax) {
  const [xs, ys] = [points.map(({ x }) => x), points.map(({ y }) => y)];
  const [left, right, top, bottom] = [Math.min(...xs), Math.max(...xs), Math.min(...ys), Math.max(...ys)];
  const fullX = Math.max(box.width, 1) / (right - left || 1e-12);
  const fullY = Math.max(box.height, 1) / (bottom - top || 1e-12);
  const [scaleX, scaleY] = [Math.min(fullX, stretchMax * fullY), Math.min(fullY, stretchMax * fullX)];
  return ({ x, y }) => ({
    x: box.x + box.width / 2 + (x - (left + right) / 2) * scaleX,
    y: box.y + box.height / 2 + (y - (top + bottom) / 2) * scaleY,
  });
}

/** @param {Point} a @param {Point} b */
export function distance(a, b) {
  return Math.hypot(a.x - b.x, a.y - b.y);
}

/** Return the distance that four in five points have to their nearest neighbour at least. @param {Point[]} points */
export function typicalGap(points) {
  const stride = Math.ceil(points.length / 150);
  const gaps = points
    .filter((_, index) => index % stride === 0)
    .map((a) => points.reduce((least, b) => (a === b ? least : Math.min(least, distance(a, b))), Infinity));
  return gaps.sort((a, b) => a - b)[Math.floor(gaps.length / 5)] ?? Infinity;
}

/**
 * Return the point at `fraction` of the way between the rims of two discs, `aside` pixels to the left.
 * @param {Point} from @param {Point} to @param {number} radius @param {number} fraction
 */
export function between(from, to, radius, fraction, aside = 0) {
  const length = distance(from, to) || 1;
  const [ux, uy] = [(to.x - from.x) / length, (to.y - from.y) / length];
  const rim = Math.min(radius, 0.45 * length);
  const along = rim + fraction * (length - 2 * rim);
  return { x: from.x + ux * along + uy * aside, y: from.y + uy * along - ux * aside };
}

/** @param {Point} point @param {Point} a @param {Point} b */
export function distanceToSegment(point, a, b) {
  const projected = ((point.x - a.x) * (b.x - a.x) + (point.y - a.y) * (b.y - a.y)) / (distance(a, b) ** 2 || 1);
  return distance(point, between(a, b, 0, Math.max(0, Math.min(1, projected))));
}

/** Return the SVG path through these points. @param {Point[]} points */
export function polyline(...points) {
  return `M${points.map(({ x, y }) => `${px(x)} ${px(y)}`).join("L")}`;
}

/**
 * Return the SVG paths of an arrow between two discs. `bend` moves its middle that many pixels to the left.
 * @param {Point} from @param {Point} to @param {number} radius @param {number} size of the head
 */
export function arrow(from, to, radius, size, bend = 0) {
  const control = between(from, to, 0, 0.5, 2 * bend);
  const half = distance(control, to) || 1;
  const rim = Math.min(radius / half, 0.9);
  const [start, tip] = [between(from, control, 0, rim), between(to, control, 0, rim)];
  const [left, neck, right] = [-0.42, 0, 0.42].map((side) => between(to, control, 0, rim + size / half, side * size));
  const curve = `${polyline(start)}Q${px(control.x)} ${px(control.y)} ${px(neck.x)} ${px(neck.y)}`;
  return { shaft: bend ? curve : polyline(start, neck), head: `${polyline(tip, left, right)}Z` };
}
