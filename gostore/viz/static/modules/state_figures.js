// The figures of an algorithm's state, such as a tally of votes. gostore.viz.state_figures has laid out their shapes.

/** @import { FigureShape, StateFigure } from "./types" */
/** @import { Card } from "./figure_deck.js" */
import { put, rebuild, svg } from "./dom.js";

const MARGIN = 6;

/**
 * Return a figure's card. It has the wide layout, if there is one and it fits.
 * @param {StateFigure} figure @returns {Card}
 */
export function stateCard(figure) {
  const { title, text, wide } = figure;
  const element = svg("svg", { class: "gs-state-figure", role: "img", "aria-label": text, "data-title": title });
  return {
    title,
    element,
    fit(widthPx, scale) {
      const { width, height, shapes } = wide && wide.width + 2 * MARGIN <= widthPx ? wide : figure;
      const outer = width + 2 * MARGIN;
      const fitted = Math.min(scale, widthPx / outer);
      put(element, { viewBox: `${-MARGIN} 0 ${outer} ${height}`, style: `width: ${outer * fitted}px` });
      rebuild(element, width, () => shapes.map(drawShape));
      return height * fitted;
    },
  };
}

/** @param {FigureShape} shape */
function drawShape(shape) {
  const look = { "data-ink": shape[1] };
  if (shape[0] === "path") return svg("path", { ...look, d: shape[2] });
  if (shape[0] === "circle") return svg("circle", { ...look, cx: shape[2], cy: shape[3], r: shape[4] });
  const [, , x, y, text, anchor] = shape;
  return svg("text", { ...look, x, y, "text-anchor": anchor }, text);
}
