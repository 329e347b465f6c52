// What lies between the nodes: the links of the graph, their faults, the arrows of attributes, and partitions.

/** @import { Box, Link, Picture, Point, Topology } from "./types" */
/** @import { Arrangement } from "./arrangement.js" */
import { LINE_PX, boxAround, overlap } from "./arrangement.js";
import { put, rebuild, svg } from "./dom.js";
import { px } from "./format.js";
import { arrow, between, distance, distanceToSegment, polyline } from "./geometry.js";

export const ARROW_COLORS = ["var(--gs-ink)", "var(--gs-tone-2)", "var(--gs-tone-5)"];
const MESH_MAX = 8; // up to this many nodes without a graph, all pairs are joined
const REACH_PX = 6;
const DETAILED_MAX = 300; // more faults get no crosses, and more arrows do not avoid nodes

export class LinkLayer {
  constructor() {
    /** @type {Topology | null} */
    this.topology = null;
    /** @type {Map<string, Point>} */
    this.points = new Map();
    this.links = svg("g");
    this.arrows = svg("g");
    this.labels = svg("g"); // above the arrows, which would strike through them
    this.highlight = svg("path", { class: "gs-link-highlight" });
    const layers = [this.highlight, this.links, this.arrows, this.labels];
    this.element = svg("svg", { class: "gs-svg", "aria-hidden": true }, ...layers);
  }

  /** @param {[string, string, ...unknown[]][]} pairs @returns {[Point, Point][]} */
  endsOf(pairs) {
    return pairs.flatMap(([a, b]) => {
      const [from, to] = [this.points.get(a), this.points.get(b)];
      return from && to ? [[from, to]] : [];
    });
  }

  /** @param {Picture} picture @param {Arrangement} arrangement */
  draw(picture, { points, radius, project }) {
    this.points = new Map(picture.nodes.map(({ id }, index) => [id, points[index]]));
    rebuild(this.links, [points, radius, this.topology, picture.links, picture.walls], () => [
      ...this.workingLinks(picture, radius),
      ...this.faults(picture, radius),
      ...picture.walls.map(([start, width]) => svg("path", { class: "gs-wall", d: wall(start, width, project) })),
    ]);
    rebuild(this.arrows, [points, radius, picture.arrows], () =>
      picture.arrows.map(({ name, pairs }, index) => this.arrowGroup(name, pairs, index, radius)).reverse(),
    );
  }

  /**
   * Write each weight on a free part of its link, and return their boxes.
   * @param {number} radius @param {Box[]} taken
   */
  drawWeights(radius, taken) {
    const weighted = this.topology?.links.filter(([, , hasFailed, label]) => label && !hasFailed) ?? [];
    const fractions = this.topology?.directed ? [0.65, 0.78, 0.55] : [0.5, 0.35, 0.65, 0.2, 0.8];
    /** @type {(Box & { text: string })[]} */
    const placed = [];
    for (const link of weighted) {
      for (const pair of this.endsOf([link])) {
        const width = 7 * link[3].length + 4;
        const boxes = fractions.map((part) => boxAround(between(...pair, radius, part), width, LINE_PX));
        const others = weighted.length > DETAILED_MAX ? [] : [...taken, ...placed];
        const free = boxes.find((box) => !others.some((other) => overlap(box, other)));
        placed.push({ ...(free ?? boxes[0]), text: link[3] });
      }
    }
    rebuild(this.labels, placed, () =>
      placed.flatMap(({ x, y, width, height, text }) => [
        svg("rect", { x: px(x), y: px(y), width, height, rx: 4, fill: "var(--gs-paper)" }),
        svg("text", { class: "gs-edge-label", x: px(x + width / 2), y: px(y + 11), "text-anchor": "middle" }, text),
      ]),
    );
    return placed;
  }

  /** @param {Picture} picture @param {number} radius */
  workingLinks(picture, radius) {
    const ids = picture.nodes.length <= MESH_MAX ? [...this.points.keys()] : [];
    /** @type {(a: string, index: number) => Link[]} */
    const toLater = (a, index) => ids.slice(index + 1).map((b) => [a, b, false, ""]);
    const all = this.topology?.links ?? ids.flatMap(toLater);
    const blocked = new Set(picture.links.filter(({ look }) => look === "blocked").map(({ a, b }) => `${a} ${b}`));
    const links = all.filter(([a, b, hasFailed]) => !hasFailed && !blocked.has(`${a} ${b}`));
    const ends = this.endsOf(links);
    const inkPx = ends.reduce((sum, pair) => sum + distance(...pair), 0);
    const opacity = this.topology ? Math.max(0.12, Math.min(0.85, 120 / Math.sqrt(inkPx))) : 0.3;
    const heads = this.topology?.directed ? ends.map((pair) => arrow(...pair, radius, 3 + radius / 3).head) : [];
    return [
      svg("path", { class: "gs-graph-links", d: lines(ends), "stroke-opacity": opacity, "data-count": ends.length }),
      svg("path", { class: "gs-tip-of-edge", d: heads.join("") }),
    ];
  }

  /** @param {Picture} picture @param {number} radius */
  faults(picture, radius) {
    /** @param {string} wanted */
    const injected = (wanted) =>
      this.endsOf(picture.links.filter(({ look }) => look === wanted).map(({ a, b }) => [a, b]));
    const failed = this.endsOf(this.topology?.links.filter(([, , hasFailed]) => hasFailed) ?? []);
    const blocked = picture.walls.length ? [] : injected("blocked");
    // The cross of a blocked direction is nearer to the receiver.
    const crosses = [
      ...failed.map((pair) => between(...pair, radius, 0.5)),
      ...(blocked.length > DETAILED_MAX ? [] : blocked).map((pair) => between(...pair, radius, 0.66)),
    ];
    const cut = [...failed, ...blocked];
    return [
      svg("path", { class: "gs-slow", d: lines(injected("slow")), "stroke-opacity": 0.5 }),
      svg("path", { class: "gs-blocked", d: lines(cut), "data-count": cut.length }),
      svg("path", { class: "gs-cross", d: crosses.map((at) => `${polyline(at)}m-4-4l8 8m-8 0l8-8`).join("") }),
    ];
  }

  /** @param {string} name @param {[string, string][]} pairs @param {number} index @param {number} radius */
  arrowGroup(name, pairs, index, radius) {
    const isDense = pairs.length > 2 * this.points.size;
    const width = Math.max(0.9, Math.min(2.2, radius / 6)) * (isDense ? 0.5 : 1);
    const obstacles = pairs.length > DETAILED_MAX || this.topology ? [] : [...this.points.values()];
    const arrows = this.endsOf(pairs).map(([from, to]) => {
      // A straight arrow through a third node would seem to begin there.
      const isHidden = obstacles.some((at) => at !== from && at !== to && distanceToSegment(at, from, to) < radius);
      const bend = (isHidden ? 1.8 * radius : 0) + index * Math.min(8, distance(from, to) / 8);
      return arrow(from, to, radius + 1, 1.5 + 3.6 * width, bend);
    });
    return svg(
      "g",
      { class: "gs-pointers", style: `color: ${ARROW_COLORS[index]}`, "data-name": name, "data-count": arrows.length },
      svg("path", {
        d: arrows.map(({ shaft }) => shaft).join(""),
        fill: "none",
        stroke: "currentColor",
        "stroke-width": width,
      }),
      svg("path", { d: arrows.map(({ head }) => head).join(""), fill: "currentColor" }),
    );
  }

  /** Return the link under the pointer, and highlight it. @param {Point | null} pointer */
  pick(pointer) {
    let [nearest, least] = [/** @type {Link | null} */ (null), REACH_PX];
    for (const link of this.topology?.links ?? []) {
      const [ends] = this.endsOf([link]);
      if (!ends || !pointer) continue;
      // Of two opposite links, the one whose head is nearer wins.
      const away = distanceToSegment(pointer, ...ends) + 1e-4 * distance(pointer, ends[1]);
      if (away < least) [nearest, least] = [link, away];
    }
    put(this.highlight, { d: lines(this.endsOf(nearest ? [nearest] : [])) });
    return nearest;
  }
}

/** @param {[Point, Point][]} ends */
function lines(ends) {
  return ends.map((pair) => polyline(...pair)).join("");
}

/**
 * Return the boundary around a sector of the unit circle, given in clockwise turns from the top.
 * @param {number} start @param {number} width @param {(point: Point) => Point} project
 */
function wall(start, width, project) {
  /** @param {number} fraction @param {number} radius */
  const at = (fraction, radius) => {
    const angle = 2 * Math.PI * (start + fraction * width);
    return project({ x: radius * Math.sin(angle), y: -radius * Math.cos(angle) });
  };
  return polyline(at(0, 1.6), ...Array.from({ length: 25 }, (_, index) => at(index / 24, 0.5)), at(1, 1.6));
}
