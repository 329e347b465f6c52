// A sortable table of all nodes and their attributes. Only the rows near the visible ones exist as elements.

/** @import { NodeData, Picture } from "./types" */
import { button, html, put, rebuild } from "./dom.js";
import { compareValues } from "./format.js";

const ROWS_DRAWN = 60;

/**
 * Return the nodes in the order of a column of their values, or of their names for -1.
 * @template {Pick<NodeData, "id" | "values">} Row
 * @param {Row[]} nodes @param {number} column @param {number} direction 1 or -1
 */
export function sortNodes(nodes, column, direction) {
  return [...nodes].sort((a, b) => direction * compareValues(a.values[column] ?? a.id, b.values[column] ?? b.id));
}

export class NodeTable {
  /** @param {(id: string) => void} onSelect */
  constructor(onSelect) {
    this.onSelect = onSelect;
    this.order = { name: "", direction: 1 };
    this.head = html("tr");
    this.body = html("tbody");
    const table = html("table", {}, html("thead", {}, this.head), this.body);
    const attributes = { class: "gs-node-table", tabindex: 0, "aria-label": "Nodes and attributes", hidden: "" };
    this.element = html("section", attributes, table);
    this.element.addEventListener("scroll", () => this.draw());
  }

  /** @param {Picture} picture */
  apply(picture) {
    this.picture = picture;
    this.draw();
  }

  /** @param {string} name */
  sortBy(name) {
    this.order = { name, direction: this.order.name === name ? -this.order.direction : 1 };
    this.draw();
  }

  draw() {
    if (!this.picture || this.element.hidden) return;
    const { nodes, columns } = this.picture;
    const names = ["", ...columns];
    rebuild(this.head, names, () =>
      names.map((name) =>
        html(
          "th",
          { scope: "col" },
          button("gs-sort", name || "node", () => this.sortBy(name)),
        ),
      ),
    );
    const direction = this.order.direction > 0 ? "ascending" : "descending";
    names.forEach((name, index) => {
      put(this.head.children[index], { "aria-sort": name === this.order.name ? direction : "none" });
    });
    const rowPx = this.body.rows[1]?.getBoundingClientRect().height || 20;
    const first = Math.max(0, Math.min(Math.floor(this.element.scrollTop / rowPx) - 10, nodes.length - ROWS_DRAWN));
    const rows = sortNodes(nodes, columns.indexOf(this.order.name), this.order.direction).slice(
      first,
      first + ROWS_DRAWN,
    );
    /** @param {number} count */
    const spacer = (count) => html("tr", { "aria-hidden": true, style: `height: ${count * rowPx}px` });
    rebuild(
      this.body,
      [first, nodes.length, rows.map(({ id, state, color, values }) => [id, state, color, values])],
      () => [spacer(first), ...rows.map((node) => this.row(node)), spacer(nodes.length - first - rows.length)],
    );
  }

  /** @param {NodeData} node */
  row({ id, state, look, color, values }) {
    const swatch = html("i", { class: "gs-swatch", style: `background: ${color}` });
    const name = html("th", { scope: "row" }, swatch, look === "ok" ? id : `${id} (${state})`);
    const row = html("tr", { "data-row": id }, name, ...values.map((value) => html("td", {}, value)));
    row.addEventListener("pointerdown", () => this.onSelect(id));
    return row;
  }
}
