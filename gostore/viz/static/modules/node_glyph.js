// One node of a protocol: its disc, name, role, labels, timers and unanswered requests.

/** @import { Box, Label, NodeData, Timer } from "./types" */
/** @import { Arrangement, LabelBox, Plan } from "./arrangement.js" */
import { LETTER_PX, LINE_PX, freeBox } from "./arrangement.js";
import { put, rebuild, svg } from "./dom.js";
import { clip, fitLabel, px } from "./format.js";

const UNSET = ["None", "none", "[]", "{}", "False"];
const ROOMY_PX = 19; // a disc of this radius has room for two lines of text, and for three timers around it
const NAMED_PX = 9.5;

/** Return whether a name is legible within a disc. @param {string} name @param {number} radius */
function nameFits(name, radius) {
  return radius >= NAMED_PX && name.length * 6.4 <= 2 * radius + 3;
}

export class NodeGlyph {
  /** @param {NodeData} data */
  constructor(data) {
    this.data = data;
    this.x = this.y = this.radius = 0;
    /** @type {LabelBox | null} */
    this.labelBox = null;
    /** Whether a label is missing or shortened. */
    this.isIncomplete = false;
    /** @type {Map<string, string>} */
    this.drawnValues = new Map();
    this.disc = svg("circle", { class: "gs-body" });
    this.timers = svg("g", { class: "gs-timers" });
    this.texts = svg("g");
    this.labels = svg("g", { class: "gs-node-labels" });
    this.requests = svg("g");
    const attributes = { class: "gs-node", role: "button", "data-node": data.id };
    this.element = svg("g", attributes, this.disc, this.timers, this.texts, this.requests, this.labels);
  }

  describe() {
    const { label: name, state, role, labels } = this.data;
    return [name, state, role, ...labels.map((label) => label.join(" "))].filter(Boolean);
  }

  /** @param {Arrangement} arrangement @param {number} index @param {Label[]} labels */
  draw({ points, radius, plan, boxes }, index, labels) {
    const { data } = this;
    Object.assign(this, points[index], { radius });
    put(this.element, {
      transform: `translate(${px(this.x)} ${px(this.y)})`,
      style: `--c: ${data.color}; --on: ${data.ink}`,
      "data-look": data.look,
      "data-state": data.state,
      "data-role": data.role,
      "data-plain": data.plain,
    });
    put(this.disc, { r: px(radius) });
    rebuild(this.texts, [data.state, data.role, radius], () => this.words());
    this.requests.replaceChildren();
    const isNamed = nameFits(data.label, radius);
    const withoutName = labels.filter(([name]) => name || !isNamed);
    const lines = Math.max(plan.lines - (labels.length - withoutName.length), 0);
    this.drawLabels(withoutName, boxes[index], { ...plan, lines });
    // Visible text must be the accessible name, so that speech input can refer to it.
    const [hasText, description] = [Boolean(this.element.textContent), this.describe().join(", ")];
    put(this.element, { "aria-label": hasText ? "" : description, "aria-description": hasText ? description : "" });
  }

  words() {
    const { data, radius } = this;
    const word = ["gone", "paused"].includes(data.look) ? data.state : data.role;
    const hasWord = word && radius >= ROOMY_PX && word.length * 5.8 < 2 * radius;
    const parts = [];
    if (nameFits(data.label, radius)) {
      const isTight = radius < ROOMY_PX || data.label.length * 9 > 2 * radius - 4;
      parts.push(svg("text", { class: "gs-name", y: hasWord ? -1 : 4, "data-tight": isTight }, data.label));
    }
    if (hasWord) parts.push(svg("text", { class: "gs-state", y: 12 }, word));
    if (data.state === "failed") {
      const sign = [svg("path", { d: "M0-9L9 7H-9Z" }), svg("text", { y: 5.5 }, "!")];
      const transform = `translate(${px(0.9 * radius)} ${px(-0.9 * radius)})`;
      parts.push(svg("g", { class: "gs-exception", transform }, ...sign));
    }
    return parts;
  }

  get hasRequests() {
    return this.data.requests.length > 0 && this.radius >= NAMED_PX;
  }

  /**
   * Write the unanswered requests beside the node, if there is room, and return the box that they take.
   * @param {Box[]} taken @param {{ width: number, height: number }} stage
   */
  drawRequests(taken, stage) {
    const { x, y, radius, data } = this;
    const text = `${clip(data.requests[0], 12)}…${data.requests.length > 1 ? ` ×${data.requests.length}` : ""}`;
    const width = LETTER_PX * (text.length + 1);
    const vertical = [-1, 1].map((side) => ({ x, y: y + side * (1.3 * radius + 9) }));
    const horizontal = [-1, 1].map((side) => ({ x: x + side * (1.3 * radius + width / 2), y }));
    const box = freeBox([...vertical, ...horizontal], width, taken, stage);
    if (!box) return [];
    const place = { x: px(box.x + width / 2 - x), y: px(box.y + 11 - y) };
    this.requests.append(svg("text", { class: "gs-requests", ...place }, text));
    return [box];
  }

  /** @param {Label[]} labels @param {LabelBox | null} box @param {Plan} plan */
  drawLabels(labels, box, plan) {
    const shown = box ? labels.slice(0, plan.lines) : [];
    const fitted = shown.map(([name, value]) => fitLabel([plan.isBare ? "" : name, value], plan.letters));
    this.labelBox = shown.length ? box : null;
    const isCut = shown.some(([, value]) => box && value.length * LETTER_PX > box.width);
    this.isIncomplete = shown.length < labels.length || isCut;
    rebuild(this.labels, [fitted, box, this.x, this.y], () => {
      if (!box) return [];
      const x = px(box.x - this.x + box.width * { start: 0, middle: 0.5, end: 1 }[box.anchor]);
      // Fewer lines than planned stay close to their node.
      const slack = box.height - shown.length * LINE_PX;
      const top = box.y - this.y + (box.y > this.y ? 0 : slack / (box.anchor === "middle" ? 1 : 2));
      return fitted.map(([shortName, shortValue], row) => {
        const [name, value] = shown[row];
        const spans = [svg("tspan", {}, shortName && `${shortName} `), svg("tspan", { class: "gs-value" }, shortValue)];
        const line = svg("text", { x, y: px(top + row * LINE_PX + 11), "text-anchor": box.anchor }, ...spans);
        line.classList.toggle("gs-changed", (this.drawnValues.get(name) ?? value) !== value);
        line.classList.toggle("gs-unset", UNSET.includes(value));
        return line;
      });
    });
    this.drawnValues = new Map(shown);
  }

  /** Draw each timer as an arc that shrinks. @param {Timer[]} timers @param {number} elapsedS */
  drawTimers(timers, elapsedS) {
    const room = this.radius >= ROOMY_PX ? 3 : Number(this.radius >= NAMED_PX);
    const shown = this.data.look === "gone" ? [] : timers.slice(0, room);
    rebuild(this.timers, shown.length, () =>
      shown.map(() => svg("circle", { class: "gs-arc", pathLength: 100, transform: "rotate(-90)" })),
    );
    shown.forEach(([name, leftS, fullS], index) => {
      const percent = Math.max(0, Math.min(100, (100 * (leftS - elapsedS)) / (fullS || 1)));
      put(this.timers.children[index], {
        r: px(this.radius * (1.18 + 0.13 * index)),
        "stroke-width": px(this.radius * (index ? 0.06 : 0.1)),
        "stroke-dasharray": `${px(percent)} 100`,
        "data-timer": name,
      });
    });
  }
}
