// The controls that only a recorded film has: one frame back or forward, by button or by key, and the pace.

import { button, html, put } from "./dom.js";

/** @type {Record<string, number>} */
const KEY_FRAMES = { ArrowLeft: -1, ArrowRight: 1, PageUp: -10, PageDown: 10, Home: -Infinity, End: Infinity };

/**
 * @typedef {object} TimeBar
 * @property {HTMLButtonElement} playButton
 * @property {HTMLInputElement} range
 * @property {{ frames: { t: number }[] }} film
 * @property {HTMLElement} element
 * @property {boolean} isContinuous
 * @property {() => void} draw
 * @property {number} index
 * @property {() => void} halt
 * @property {() => number} place
 * @property {(t: number) => void} seek
 */

export class FilmControls {
  /** @param {TimeBar} bar @param {HTMLElement} root */
  constructor(bar, root) {
    this.bar = bar;
    const backAbout = { "aria-label": "Previous frame", title: "Previous frame (left arrow)" };
    const nextAbout = { "aria-label": "Next frame", title: "Next frame (right arrow)" };
    const group = document.createElement("div");
    put(group, { class: "gs-film-controls", role: "group", "aria-label": "Playback" });
    bar.playButton.replaceWith(group);
    bar.playButton.classList.add("gs-primary");
    group.append(
      bar.playButton,
      button("gs-film-back", "◂", () => this.move(-1), backAbout),
      button("gs-film-next", "▸", () => this.move(1), nextAbout),
    );
    const box = html("input", { type: "checkbox" });
    box.checked = bar.isContinuous;
    box.addEventListener("change", () => {
      bar.isContinuous = box.checked;
      bar.draw();
    });
    const about = { class: "gs-continuous", title: "Play on without waiting at each caption" };
    this.choices = html("div", { class: "gs-film-choices" }, html("label", about, box, "Continuous"));
    bar.element.append(this.choices);
    root.addEventListener("keydown", (event) => this.onKey(event), { capture: true });
  }

  /** @param {KeyboardEvent} event */
  onKey(event) {
    const target = /** @type {Element} */ (event.target);
    const hasModifier = event.altKey || event.metaKey || event.ctrlKey;
    if (hasModifier || target.closest(".gs-node, .gs-side, .gs-mistakes")) return;
    if (event.key in KEY_FRAMES) this.move(KEY_FRAMES[event.key]);
    else if (event.key === " " && !target.closest("button, [role=button], label")) this.bar.playButton.click();
    else return;
    event.preventDefault();
    event.stopPropagation();
  }

  /** @param {number} count */
  move(count) {
    const { bar } = this;
    const { frames } = bar.film;
    bar.halt();
    bar.seek(frames[Math.max(0, Math.min(bar.index + count, frames.length - 1))].t);
    bar.range.value = String(bar.place());
  }
}
