// The button of a film that continues its simulation from the current frame. The kernel opens a live view of that
// simulation, which takes the player's place until the reader returns.

/** @import { Message } from "./types" */
import { button, html, put, say } from "./dom.js";

const LABEL = "Take over";
const ADVICE = "Click a node to crash it, or a message to drop it.";

export class TakeOver {
  /**
   * @param {HTMLElement} root the player
   * @param {(message: Message) => boolean} send returns whether there is a kernel to answer
   * @param {() => { frame: number, film: string | undefined }} halt stops the film in its cell, and returns its place
   */
  constructor(root, send, halt) {
    this.root = root;
    this.isAsking = false;
    this.button = button("gs-take-over", LABEL, () => {
      this.isAsking = send({ type: "take_over", ...halt() });
      if (this.isAsking) say(this.button, "Opening…");
    });
    this.back = button("gs-back-to-film", "Back to the film", () => {
      this.close();
      this.button.focus({ preventScroll: true });
      send({ type: "hand_back" });
    });
    this.element = html("div");
    this.setEnabled(true);
  }

  /** @param {boolean} isEnabled */
  setEnabled(isEnabled) {
    this.button.disabled = !isEnabled;
    const about = "Continue from this frame in a live view, where you can crash nodes and drop messages";
    put(this.button, { title: isEnabled ? about : "A counterexample has no simulation that could continue" });
  }

  /**
   * Show the kernel's answer. Other copies of the output ignore it.
   * @param {{ place?: string, error?: string }} answer
   */
  open({ place, error }) {
    if (!this.isAsking) return;
    this.isAsking = false;
    say(this.button, LABEL);
    const view = document.createElement("gostore-view");
    put(view, { "data-view": place ?? "", style: "display: block" });
    this.element.replaceChildren(html("div", { class: "gs-view gs-taken-over" }, this.back, error ?? ADVICE), view);
    this.root.hidden = true;
    this.root.after(this.element);
    this.back.focus({ preventScroll: true });
  }

  close() {
    this.element.remove();
    this.root.hidden = false;
  }
}
