// The rows of the user's services below the store's table: each node's calls, and its failed tasks.

/** @import { ServiceCell, ServiceRow } from "./types" */
import { html, rebuild } from "./dom.js";

const compact = new Intl.NumberFormat("en", { notation: "compact" });

/** @param {ServiceCell | undefined} cell */
function cellElement(cell) {
  if (!cell) return html("div", { role: "cell", class: "gs-slot", title: "no report" }, "–");
  const title = `calls: ${cell.calls}, failed tasks: ${cell.failures}\n${cell.last_failure}`.trim();
  const failures = cell.failures ? [html("b", {}, `×${compact.format(cell.failures)}`)] : [];
  return html("div", { role: "cell", class: "gs-slot", title }, compact.format(cell.calls), ...failures);
}

/** @param {HTMLElement} element @param {ServiceRow[]} services @param {string[]} columns */
export function drawServices(element, services, columns) {
  element.hidden = !services.length;
  rebuild(element, [services, columns], () =>
    services.map(({ name, cells }) => {
      const words = [html("b", {}, name), html("small", {}, "calls", html("span", {}, ", × failed tasks"))];
      const label = html("div", { role: "rowheader", title: name }, ...words);
      const counts = columns.map((node) => cellElement(cells[node]));
      return html("div", { role: "row", class: "gs-service-row" }, label, ...counts);
    }),
  );
}
