// The message diagram beside the film of a demonstration. It shows the row with the current phases, and fades what has
// not happened yet.

import { button, html, put, say } from "./dom.js";

const TOLERANCE_S = 2e-9; // the diagram rounds its times
const HEADER_PX = 22;

export class FigurePanel {
  /**
   * @param {string} title
   * @param {string} markup The SVG documents of the rows, from gostore.viz.messages, whose texts are escaped.
   * @param {() => void} onTurn is called when the reader has chosen another row
   */
  constructor(title, markup, onTurn) {
    const root = new DOMParser().parseFromString(markup, "application/xml").documentElement;
    this.rows = [...root.querySelectorAll("svg")].map((row) => document.importNode(row, true));
    this.beginnings = [...root.children].map((row) => Number(row.getAttribute("begin-s")));
    this.parts = this.rows.flatMap((element, row) =>
      [...element.querySelectorAll("g[data-s]")].map((part) => ({
        part,
        row,
        time: Number(part.getAttribute("data-s")),
      })),
    );
    this.title = title;
    this.current = 0;
    this.position = html("span");
    /** @param {number} by */
    const turn = (by) => {
      this.current = Math.max(0, Math.min(this.current + by, this.rows.length - 1));
      onTurn();
    };
    const pager = [
      button("", "◂", () => turn(-1), { "aria-label": "Earlier phases" }),
      this.position,
      button("", "▸", () => turn(1), { "aria-label": "Later phases" }),
    ];
    this.header = html("header", {}, html("b", {}, this.title), ...(this.rows.length > 1 ? pager : []));
    this.body = html("div");
    this.element = html("div", { class: "gs-figure" }, this.header, this.body);
  }

  /** Show the run up to a time. @param {number} time */
  show(time) {
    let latest = { row: 0, time: -Infinity };
    for (const one of this.parts) {
      const isPast = one.time <= time + TOLERANCE_S;
      put(one.part, { "data-future": !isPast });
      // The arrow of a slow message reaches into rows that have not begun yet.
      const hasBegun = this.beginnings[one.row] <= time + TOLERANCE_S;
      if (isPast && hasBegun && one.time >= latest.time) latest = one;
    }
    this.current = latest.row;
  }

  /** Draw the current row, and return the panel's height. @param {number} widthPx @param {number} scale */
  fit(widthPx, scale) {
    const row = this.rows[this.current];
    const { width, height } = row.viewBox.baseVal;
    const fitted = Math.min(scale, widthPx / width);
    row.style.width = `${width * fitted}px`;
    this.header.style.zoom = String(Math.max(fitted, 1));
    if (this.body.firstChild !== row) this.body.replaceChildren(row);
    say(this.position, `${this.current + 1} / ${this.rows.length}`);
    return height * fitted + HEADER_PX * Math.max(fitted, 1);
  }
}
