// The cursor over the steps of a simulated protocol. The kernel owns it, and numbers the steps as the debugger does.
//
// While the time bar is dragged, it shows stored pictures as a preview. On release, the kernel goes to that time.

/** @import { Cursor, Message, Picture } from "./types" */
import { button } from "./dom.js";

/** @type {Record<string, number>} */
const KEY_STEPS = { ArrowLeft: -1, ArrowRight: 1, PageUp: -10, PageDown: 10 };

/**
 * @typedef {object} TimeBar
 * @property {HTMLElement} element
 * @property {HTMLInputElement} range
 * @property {HTMLButtonElement} liveButton
 * @property {HTMLElement} dots
 * @property {number | null} t the time of the preview
 * @property {number | null} pastS the time of the cursor, unless it is at the present
 * @property {() => void} draw
 */

export class StepCursor {
  /** @param {TimeBar} bar @param {(message: Message) => void} send */
  constructor(bar, send) {
    this.bar = bar;
    /** @type {Cursor | null} */
    this.cursor = null;
    const about = { title: "Step back (key b)", "aria-label": "Step back", hidden: "" };
    this.back = button("gs-clock-back", "◂", () => this.cursor && send({ type: "seek", by: -1 }), about);
    const commit = () => this.cursor && bar.t !== null && send({ type: "seek", time_s: bar.t });
    bar.range.addEventListener("change", commit);
    bar.dots.addEventListener("click", commit);
    bar.liveButton.addEventListener("click", () => this.isPast && send({ type: "seek", step: null }));
    /** @param {KeyboardEvent} event */
    const onKey = (event) => {
      if (!this.cursor || event.target !== bar.range || !(event.key in KEY_STEPS)) return;
      event.preventDefault();
      event.stopPropagation();
      send({ type: "seek", by: KEY_STEPS[event.key] });
    };
    bar.element.addEventListener("keydown", onKey, { capture: true });
  }

  get isPast() {
    return typeof this.cursor?.last === "number";
  }

  /** Take the cursor. Return whether it is of another run, and whether it has jumped. @param {Picture} picture */
  apply({ cursor, time_s: timeS }) {
    const [before, wasPast] = [this.cursor, this.isPast];
    this.cursor = cursor;
    this.back.hidden = !cursor;
    this.bar.pastS = this.isPast ? timeS : null;
    const isNewRun = Boolean(before && cursor && before.run !== cursor.run);
    const hasJumped = isNewRun || wasPast || this.isPast;
    if (hasJumped) this.bar.draw();
    return { isNewRun, hasJumped };
  }
}
