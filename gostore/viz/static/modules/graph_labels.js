// The labels and the legend of a networkx graph. A label is hidden only if no side of its vertex has room for it.

import { html, put, rebuild, say } from "./dom.js";

/**
 * Higher ranks are placed first. `side` is the preferred direction, from the ring's centre if `on_ring` is set.
 * @typedef {{ text: string, rank?: number, side?: number[], on_ring?: boolean, is_in_legend?: boolean }} Tag
 */
/** @typedef {{ label: string, state: string, look: string, tag?: Tag, change?: string }} VertexData */
/** @typedef {{ x: number, y: number, r: number, data: VertexData, parts: Record<string, SVGElement> }} Vertex */
/**
 * @typedef {{ width: number, height: number, reach: number, zoom: number, pen: CanvasRenderingContext2D,
 *   svg: Element }} Area
 */
/** @typedef {{ x: number, y: number, rx: number, ry: number }} Box */

const SIDES = [[0, -1], [1, 0], [-1, 0], [0, 1], [1, -1], [-1, -1], [1, 1], [-1, 1]];
const HALF_LINE = 6.5;
const BASELINE = 4;
const GAP = 2;
const RING_HALF_WIDTH = 11;
const TWO_LINES_RADIUS = 19;

/** @param {Box} a @param {Box} b */
const overlap = (a, b) => Math.abs(a.x - b.x) < a.rx + b.rx && Math.abs(a.y - b.y) < a.ry + b.ry;

/** Return a label's possible boxes, the best first. @param {Vertex} vertex @param {number} rx @param {Area} area */
function boxesAround({ x, y, r, data: { tag } }, rx, { width, height, reach, zoom }) {
  const ry = HALF_LINE * zoom;
  const sides = [...(tag?.side ? [tag.side] : []), ...(tag?.on_ring ? [] : SIDES)];
  if (tag?.on_ring) [x, y, r] = [width / 2, height / 2, reach + RING_HALF_WIDTH * zoom];
  return sides.map(([dx, dy]) => ({
    x: Math.min(Math.max(x + dx * (r + GAP + rx), rx), width - rx),
    y: Math.min(Math.max(y + dy * (r + GAP + ry), ry), height - ry),
    rx,
    ry,
  }));
}

/** @param {Vertex[]} vertices @param {Area} area */
export function placeLabels(vertices, area) {
  const { zoom } = area;
  const family = getComputedStyle(area.svg).fontFamily;
  /** @param {string} text @param {string} font */
  const halfWidth = (text, font = "11px") => {
    area.pen.font = `${font} ${family}`;
    return area.pen.measureText(text).width * zoom / 2;
  };
  const taken = vertices.map(({ x, y, r }) => ({ x, y, rx: r, ry: r }));
  /** @param {Vertex} vertex @param {SVGElement} element @param {string} text @param {number | null} insideY */
  const place = (vertex, element, text, insideY) => {
    say(element, text);
    element.classList.toggle("gs-outside", insideY === null);
    if (insideY !== null) return put(element, { x: 0, y: insideY * zoom, visibility: "inherit" });
    const boxes = text && !vertex.data.tag?.is_in_legend ? boxesAround(vertex, halfWidth(text) + GAP, area) : [];
    const box = boxes.find((one) => one.rx <= area.width / 2 && !taken.some((other) => overlap(one, other)));
    if (!box) return put(element, { visibility: "hidden" });
    taken.push(box);
    put(element, { x: box.x - vertex.x, y: box.y - vertex.y + BASELINE * zoom, visibility: "inherit" });
  };
  /** @param {Vertex} vertex */
  const rankOf = ({ data }) => (data.tag?.rank ?? 0) + (data.change ? 1 : 0);
  for (const vertex of vertices.sort((a, b) => rankOf(b) - rankOf(a))) {
    const { data, parts, r } = vertex;
    const name = data.change === "gone" && r < 1 ? "" : (data.tag?.text ?? data.label);
    const isInside = r > HALF_LINE * zoom && halfWidth(name) < r + zoom; // its outline may cover the rim
    parts.name.classList.toggle("gs-narrow", !isInside || halfWidth(name, "600 13px") > r - GAP);
    const hasRoom = r >= TWO_LINES_RADIUS * zoom && halfWidth(data.state) < r - 2 * GAP;
    const hasTwoLines = isInside && data.state !== "" && hasRoom;
    const nameY = hasTwoLines ? 0 : BASELINE;
    place(vertex, parts.name, name, isInside ? nameY : null);
    place(vertex, parts.state, data.state, hasTwoLines ? 2 * HALF_LINE : null);
    parts.name.classList.toggle("gs-on-ring", Boolean(data.tag?.on_ring));
    put(parts.group, { "aria-label": parts.name.getAttribute("visibility") === "hidden" ? name : "" });
  }
}

/**
 * @param {HTMLElement} element
 * @param {{ legend?: string[][], error?: string }} picture
 * @param {(color: string) => string} themed
 */
export function drawLegend(element, { legend = [], error }, themed) {
  rebuild(element, [legend, error], () => [
    ...(error ? [html("p", { class: "gs-graph-error", role: "alert" }, error)] : []),
    ...legend.map(([words, color, shape]) =>
      html("span", { class: "gs-type", style: `--c: ${themed(color)}`, "data-shape": shape }, words),
    ),
  ]);
}
