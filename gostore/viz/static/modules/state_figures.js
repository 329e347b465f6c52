// The figures of an algorithm's state, such as a tally of votes. gostore.viz.state_figures has laid out their shapes.

/** @import { FigureShape, StateFigure } from "./types" */
import { html, rebuild, svg } from "./dom.js";

const WIDTH = 276; // as in shapes.py

export class StateFigures {
  constructor() {
    this.element = html("section", { class: "gs-state-figures", "aria-label": "Figures", tabindex: 0, hidden: "" });
    this.height = 0;
  }

  /** The panel never shrinks, so that nothing else moves. @param {StateFigure[] | null} [figures] */
  apply(figures) {
    this.element.hidden = !figures;
    this.height = Math.max(this.height, ...(figures ?? []).map(({ height }) => height));
    this.element.style.setProperty("--tallest", `${this.height}px`);
    if (figures?.some((figure) => figure.is_tall)) this.element.dataset.tall = "true";
    rebuild(this.element, figures ?? [], () => (figures ?? []).map(drawFigure));
  }
}

/** @param {StateFigure} figure */
function drawFigure({ title, text, height, shapes }) {
  const viewBox = `-2 0 ${WIDTH + 8} ${height}`;
  return svg("svg", { viewBox, role: "img", "aria-label": text, "data-title": title }, ...shapes.map(drawShape));
}

/** @param {FigureShape} shape */
function drawShape(shape) {
  const look = { "data-ink": shape[1] };
  if (shape[0] === "path") return svg("path", { ...look, d: shape[2] });
  if (shape[0] === "circle") return svg("circle", { ...look, cx: shape[2], cy: shape[3], r: shape[4] });
  const [, , x, y, text, anchor] = shape;
  return svg("text", { ...look, x, y, "text-anchor": anchor }, text);
}
