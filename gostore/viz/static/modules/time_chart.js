// A number over time: one line for each node, or the minimum, median and maximum of many.

/** @import { Series } from "./types" */
import { html, rebuild, svg } from "./dom.js";
import { formatNumber, formatSeconds, px, tone } from "./format.js";

/**
 * Return the range of the values, and each line as an SVG path in a square of 100 units. A value holds until the next.
 * @param {Series} series @param {number} nowS
 */
export function chartPaths({ times, lines }, nowS) {
  const numbers = lines.flatMap(([, values]) => values).filter((value) => value !== null);
  const [low, high] = [Math.min(...numbers), Math.max(...numbers)];
  const spanS = Math.max(nowS, ...times) - times[0] || 1;
  const xs = [...times.map((timeS) => px((100 * (timeS - times[0])) / spanS)), px(100)];
  const paths = lines.map(([, values]) => {
    const steps = values.map((value, index) => {
      if (value === null) return "";
      const y = px(high > low ? (100 * (high - value)) / (high - low) : 50);
      const isJoined = index > 0 && values[index - 1] !== null;
      return `${isJoined ? "V" : `M${xs[index]} `}${y}H${xs[index + 1]}`;
    });
    return steps.join("");
  });
  return { low, high, paths };
}

/** @param {HTMLElement} element @param {Series | null} series @param {number} nowS */
export function drawChart(element, series, nowS) {
  element.hidden = !series;
  if (!series) return;
  rebuild(element, [series, nowS], () => {
    if (!series.lines.length) return [html("header", {}, `${series.name} has not been a number yet`)];
    const { low, high, paths } = chartPaths(series, nowS);
    const latest = series.lines.map(([name, values], index) => {
      const value = values.at(-1) ?? null;
      return html("span", { style: `color: ${tone(index)}` }, `${name} ${value === null ? "–" : formatNumber(value)}`);
    });
    /** @param {string} className @param {string[]} ends */
    const axis = (className, ends) => html("div", { class: className }, ...ends.map((text) => html("span", {}, text)));
    const plot = {
      viewBox: "0 0 100 100",
      preserveAspectRatio: "none",
      role: "img",
      "aria-label": `${series.name} over time`,
    };
    const header = html("header", {}, html("b", {}, series.name), ...latest);
    if (nowS <= series.times[0]) return [header]; // flat lines would claim that nothing has ever changed
    return [
      header,
      axis("gs-chart-y", [high, low].map(formatNumber)),
      svg("svg", plot, ...paths.map((d, index) => svg("path", { d, style: `stroke: ${tone(index)}` }))),
      axis("gs-chart-x", [series.times[0], Math.max(nowS, ...series.times)].map(formatSeconds)),
    ];
  });
}
