// The throughput, latency and failures of a background load, as bar charts over time with a line at each fault.

import { html, rebuild, svg } from "./dom.js";

/** @typedef {{ name: string, latest: string, peak: string, top: string, bars: number[] }} LoadChart */
/** @typedef {{ slots: number, times: string[], faults: [number, string][] }} TimeAxis */
/** @typedef {TimeAxis & { error: string | null, charts: LoadChart[] }} LoadStrip */

/** @param {LoadChart} chart @param {LoadStrip} load */
function chartElement({ name, latest, peak, top, bars }, { slots, times, faults }) {
  const description = [`${name}: highest ${peak}`, ...faults.map(([, text]) => text)].join("; ");
  const outline = bars.map((height) => `V${100 - height}h1`).join("");
  const marks = faults.map(([slot]) => `M${Math.min(slot, slots)} 0V100`).join("");
  const plot = svg(
    "svg",
    { viewBox: `0 0 ${slots} 100`, preserveAspectRatio: "none", role: "img", "aria-label": description },
    svg("path", { class: "gs-load-bars", d: `M0 100${outline}V100z` }),
    svg("path", { class: "gs-load-faults", d: marks }),
  );
  const axis = (/** @type {string[]} */ ends) => html("small", {}, ...ends.map((end) => html("span", {}, end)));
  const axes = html("div", { class: "gs-load-axes" }, axis([top, "0"]), plot, axis(times));
  return html("div", { title: description }, `${name} `, html("b", {}, latest), axes);
}

/** @param {HTMLElement} element @param {LoadStrip | null} load */
export function drawLoad(element, load) {
  rebuild(element, load, () => {
    if (!load) return [];
    const parts = load.error
      ? [html("div", { title: load.error }, `The load has failed: ${load.error}`)]
      : load.charts.map((chart) => chartElement(chart, load));
    return [html("div", { class: "gs-load-strip" }, ...parts)];
  });
}
