// The rows of the user's services below the store's table: each node's calls, and its failed tasks.

/** @import { ServiceCell, ServiceRow } from "./types" */
import { html, rebuild } from "./dom.js";

/** @typedef {Record<string, string>} Units */
const compact = new Intl.NumberFormat("en", { notation: "compact" });

/** @param {ServiceCell | undefined} cell @param {Units} units */
function cellElement(cell, units) {
  if (!cell) return html("div", { role: "cell", class: "gs-slot", title: "no report" }, "–");
  const title = `${units.calls}: ${cell.calls}, ${units.failures}: ${cell.failures}\n${cell.last_failure}`.trim();
  const failures = cell.failures ? [html("b", {}, `×${compact.format(cell.failures)}`)] : [];
  return html("div", { role: "cell", class: "gs-slot", title }, compact.format(cell.calls), ...failures);
}

/** @param {HTMLElement} element @param {ServiceRow[]} services @param {string[]} columns @param {Units} units */
export function drawServices(element, services, columns, units) {
  element.hidden = !services.length;
  rebuild(element, [services, columns], () =>
    services.map(({ name, cells }) => {
      const words = [html("b", {}, name), html("small", {}, units.calls, html("span", {}, `, × ${units.failures}`))];
      const label = html("div", { role: "rowheader", title: name }, ...words);
      const counts = columns.map((node) => cellElement(cells[node], units));
      return html("div", { role: "row", class: "gs-service-row" }, label, ...counts);
    }),
  );
}
