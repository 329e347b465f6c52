// The message diagram beside the film of a demonstration. It fades what has not happened yet, and scrolls along.

import { html, put } from "./dom.js";

const TOLERANCE_S = 2e-9; // the diagram rounds its times
const ARROW_PX = 160; // the panel follows only this much of a slow message's arrow
const LEAD = 0.7; // the latest step stays left of this part of the panel's width

export class FigurePanel {
  /** @param {string} markup An SVG document from gostore.viz.messages, whose texts are escaped. */
  constructor(markup) {
    const root = new DOMParser().parseFromString(markup, "image/svg+xml").documentElement;
    this.svg = /** @type {SVGSVGElement} */ (/** @type {Element} */ (document.importNode(root, true)));
    this.svg.style.setProperty("--height", `${this.svg.viewBox.baseVal.height}px`);
    this.element = html("section", { class: "gs-figure", tabindex: 0, "aria-label": "Message diagram" }, this.svg);
    this.parts = [...this.svg.querySelectorAll("g[data-s]")].map((part) => ({
      part,
      time: Number(part.getAttribute("data-s")),
    }));
    this.time = 0;
    this.isFirst = true;
    this.element.addEventListener("scroll", () => this.keepNamesInSight());
  }

  /** Show the run up to a time. The first frame shows all of it. @param {number} time @param {boolean} isFirst */
  show(time, isFirst) {
    this.time = time;
    this.isFirst = isFirst;
    const past = new Set(this.parts.filter((one) => one.time <= time + TOLERANCE_S));
    for (const one of this.parts) put(one.part, { "data-future": !isFirst && !past.has(one) });
    const boxes = [...past].map(({ part }) => part.getBoundingClientRect());
    const rights = boxes.map(({ left, right }) => Math.min(right, left + ARROW_PX));
    const origin = this.svg.getBoundingClientRect().left;
    const reached = isFirst ? 0 : Math.max(origin, ...rights) - origin;
    const { clientWidth, scrollLeft } = this.element;
    const isInSight = reached > scrollLeft + clientWidth / 4 && reached < scrollLeft + clientWidth;
    if (!isInSight) this.element.scrollLeft = reached - LEAD * clientWidth;
  }

  /** Scroll to the present step again. An element that moves within the page loses its scroll position. */
  restoreScroll() {
    this.show(this.time, this.isFirst);
    this.keepNamesInSight();
  }

  keepNamesInSight() {
    const scale = this.svg.getBoundingClientRect().width / this.svg.viewBox.baseVal.width;
    const names = this.svg.querySelector("[data-lanes]");
    if (names && scale) put(names, { transform: `translate(${this.element.scrollLeft / scale})` });
  }
}
