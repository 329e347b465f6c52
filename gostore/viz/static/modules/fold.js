// The button that unfolds the view's events, gauges and rarely used controls. ../view/fold.css says what they are.

import { button, put, say } from "./dom.js";

// Each widget loads its own copy of this module, so the choice is global. A cell that is run again keeps it.
const page = /** @type {{ gostoreIsUnfolded?: boolean }} */ (globalThis);

export class Fold {
  /** @param {HTMLElement} root */
  constructor(root) {
    this.root = root;
    this.isOpen = Boolean(page.gostoreIsUnfolded);
    const about = { title: "Show or hide the events, the details and further controls (key m)" };
    this.button = button("gs-more", "", () => this.toggle(), about);
    this.draw();
  }

  toggle() {
    this.isOpen = !this.isOpen;
    page.gostoreIsUnfolded = this.isOpen;
    this.draw();
  }

  draw() {
    put(this.root, { "data-folded": !this.isOpen });
    put(this.button, { "aria-expanded": this.isOpen });
    say(this.button, this.isOpen ? "Less" : "More");
  }
}
