// The switch of a demonstration. It breaks one of the algorithm's rules, and plays the counterexample of that mistake.

import { html, put } from "./dom.js";

/**
 * @typedef {{ playback: unknown[], figure: string }} Variant A film, and the diagram beside it.
 * @typedef {{ name: string, rule: number, summary: string }} Mistake
 * @typedef {{ texts: string[], mistakes: Mistake[], first: string }} Rules `first` names the mistake of the model's own
 *   film. The name "" stands for the correct algorithm.
 * @typedef {object} Model
 * @property {(name: string) => any} get
 * @property {(event: string, listener: () => void) => void} on
 * @property {(event: string, listener: () => void) => void} off
 * @property {(message: object) => void} send
 */

export class MistakeSwitch {
  /** @param {Model} model @param {(variant: Variant) => void} play */
  constructor(model, play) {
    this.model = model;
    this.play = play;
    /** @type {Rules} */
    this.rules = model.get("rules");
    this.shown = this.rules.first;
    const options = this.rules.mistakes.map(({ name, rule, summary }) =>
      html("option", { value: name }, `Rule ${rule}: ${summary}`),
    );
    const correct = html("option", { value: "" }, "None");
    this.select = /** @type {HTMLSelectElement} */ (html("select", {}, correct, ...options));
    this.select.value = this.shown;
    this.select.addEventListener("change", () => this.choose());
    this.items = this.rules.texts.map((text) => html("li", {}, text));
    this.status = html("span", { role: "status" });
    this.element = html(
      "div",
      { class: "gs-mistakes" },
      this.status,
      html("label", {}, "Break a rule", this.select),
      html("details", {}, html("summary", { class: "gs-button" }, "Rules"), html("ol", {}, ...this.items)),
    );
    this.onFilms = () => this.showChosen();
    model.on("change:films", this.onFilms);
    this.markBrokenRule();
  }

  /** @param {string} name @returns {Variant | undefined} */
  variant(name) {
    if (name !== this.rules.first) return this.model.get("films")[name];
    return { playback: this.model.get("playback"), figure: this.model.get("diagram_rows") };
  }

  /** Set the switch, if it has a mistake of this name. @param {string} name */
  set(name) {
    if (!this.rules.mistakes.some((mistake) => mistake.name === name)) return;
    this.select.value = name;
    this.choose();
  }

  /** A saved page has all films. In a notebook, the kernel makes each one when it is first chosen. */
  choose() {
    const name = this.select.value;
    if (!this.variant(name)) this.model.send({ type: "film", name });
    this.showChosen();
  }

  showChosen() {
    const name = this.select.value;
    const variant = this.variant(name);
    this.status.textContent = variant ? "" : "Waiting for the kernel…";
    if (!variant || name === this.shown) return;
    this.shown = name;
    this.markBrokenRule();
    this.play(variant);
  }

  markBrokenRule() {
    const broken = this.rules.mistakes.find(({ name }) => name === this.shown)?.rule;
    for (const [index, item] of this.items.entries()) put(item, { "data-broken": index + 1 === broken });
    put(this.element, { "data-broken": broken !== undefined });
  }

  close() {
    this.model.off("change:films", this.onFilms);
  }
}
