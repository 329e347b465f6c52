// The figures beside the nodes. The first of a picture's focus (gostore.viz.film.focus) is large and whole. Others join
// it only if they fit whole too, and a button stands for each of the rest.

/** @import { Picture } from "./types" */
import { button, html, rebuild } from "./dom.js";
import { stateCard } from "./state_figures.js";

const GAP_PX = 10; // as in state_figures.css
const LARGE = 1.3; // the least scale of a film's first figure, before another one gets room
const SCALES = [2, 1.8, 1.6, 1.45, 1.3, 1.15, 1];
const FIGURE_PX = 200; // a film shows at most two figures, or one for each such part of its height

/**
 * @typedef {object} Card One figure.
 * @property {string} title
 * @property {Element} element
 * @property {(widthPx: number, scale: number) => number} fit draws it within a width, and returns its height
 */

export class FigureDeck {
  /** @param {boolean} isFilm @param {() => number} zoom returns the scale of the stage's text */
  constructor(isFilm, zoom) {
    this.isFilm = isFilm;
    this.zoom = zoom;
    /** @type {Card[]} In the order from top to bottom. */
    this.cards = [];
    /** @type {string[]} */
    this.focus = [];
    /** The title that the reader has chosen, which holds until the next caption. */
    this.picked = "";
    this.chapter = "";
    this.tallest = 0;
    this.body = html("div", { class: "gs-cards" });
    this.others = html("div", { class: "gs-other-figures", role: "group", "aria-label": "Other figures" });
    const attributes = { class: "gs-state-figures", "aria-label": "Figures", tabindex: 0, hidden: "" };
    this.element = html("section", attributes, this.body, this.others);
    this.buttons = /** @type {HTMLElement[]} */ ([]);
    new ResizeObserver(() => this.layout()).observe(this.element, { box: "border-box" });
  }

  /**
   * Take a picture's figures, and further cards around them.
   * @param {Picture} picture @param {Card[]} above @param {Card[]} below
   */
  apply(picture, above, below) {
    const figures = picture.figures ?? [];
    const chapter = picture.chapter ?? picture.caption ?? "";
    if (chapter !== this.chapter) this.picked = "";
    this.chapter = chapter;
    this.focus = picture.focus ?? [];
    this.cards = [...above, ...figures.map(stateCard), ...below];
    this.element.hidden = !picture.figures && !this.cards.length;
    // Below a narrow stage, the deck never shrinks, so that nothing else moves.
    this.tallest = Math.max(this.tallest, ...figures.map(({ height }) => height + 24 * (figures.length - 1)));
    this.element.style.setProperty("--tallest", `${this.tallest}px`);
    const titles = this.cards.map(({ title }) => title);
    rebuild(this.others, titles, () => {
      this.buttons = titles.map((title) => button("", title, () => this.pick(title), { title: "Show this figure" }));
      return this.buttons;
    });
    this.layout();
  }

  /** @param {string} title */
  pick(title) {
    this.picked = title;
    if (this.others.contains(document.activeElement)) this.element.focus({ preventScroll: true });
    this.layout();
  }

  layout() {
    this.element.dataset.scrolls = "false"; // the scroll bar of an earlier figure would narrow this one
    const width = this.body.clientWidth;
    if (!width) return; // the deck is hidden
    const order = [this.picked, ...this.focus, ...this.cards.map(({ title }) => title)];
    const ranked = [...this.cards].sort((a, b) => order.indexOf(a.title) - order.indexOf(b.title));
    const unit = Math.max(1, 0.55 * this.zoom());
    const inFilm = Math.max(2, Math.floor(this.element.clientHeight / (unit * FIGURE_PX)));
    const count = this.isFilm ? inFilm + Number(this.zoom() > 1) : Infinity; // a lecture has one more
    /** @param {Card[]} cards @param {number} first the scale of the first @param {number} other */
    const fits = (cards, first, other) => {
      const heights = cards.map((card, index) => card.fit(width, unit * (index ? other : first)));
      return heights.reduce((sum, height) => sum + height + GAP_PX, -GAP_PX) <= this.body.clientHeight;
    };
    const shown = ranked.slice(0, 1);
    for (const card of ranked.slice(1)) {
      if (shown.length >= count) break;
      this.display([...shown, card]);
      if (fits([...shown, card], this.isFilm ? LARGE : 1, 1)) shown.push(card);
    }
    this.display(shown);
    const scales = SCALES.filter((scale) => this.isFilm || unit * scale <= this.zoom());
    this.element.dataset.scrolls = String(!scales.some((scale) => fits(shown, scale, Math.max(1, scale / LARGE))));
  }

  /** A card that stays is not moved, because it would lose the keyboard's focus. @param {Card[]} shown */
  display(shown) {
    const elements = this.cards.filter((card) => shown.includes(card)).map(({ element }) => element);
    for (const child of [...this.body.children]) if (!elements.includes(child)) child.remove();
    elements.forEach((element, index) => {
      if (this.body.children[index] !== element) this.body.insertBefore(element, this.body.children[index] ?? null);
    });
    this.cards.forEach((card, index) => (this.buttons[index].hidden = shown.includes(card)));
  }
}

/**
 * Return the card of an element that lays itself out, such as the logs. It is drawn smaller if that makes it whole.
 * @param {string} title @param {HTMLElement} element @param {() => boolean} draw returns whether it is whole
 * @returns {Card}
 */
export function elementCard(title, element, draw = () => true) {
  /** @param {number} scale */
  const drawAt = (scale) => {
    element.style.setProperty("--scale", String(scale));
    return draw();
  };
  return {
    title,
    element,
    fit(_, scale) {
      if (![scale, ...SCALES.filter((smaller) => smaller < scale)].some(drawAt)) drawAt(scale);
      return element.offsetHeight;
    },
  };
}
