// -- the glossary, the legend and the "why?" panel
//
// Every term that a newcomer may not know is marked with learn(element, "term"). A click explains it in place, without
// the kernel. If the journal shows what caused the current state, the picture includes that explanation too.
// gostore.viz.assets inserts the TERMS.

// Make a click or Enter on the element explain `term`. `about` names the topic of an additional "why?" explanation.
function learn(element, term, about = "") {
  element.dataset.term = term;
  if (about) element.dataset.about = about;
  element.classList.add("gs-word");
  if (!element.hasAttribute("tabindex")) element.setAttribute("tabindex", 0);
  if (element.tagName !== "BUTTON") element.setAttribute("role", "button");
  return element;
}

// The "why?" panel: a term's definition, and the explanation for the displayed instant, which every picture includes.
class Answer {
  constructor(onClose) {
    this.title = html("h3", { tabindex: -1 });
    this.text = html("p", { "aria-live": "polite" });
    this.meaning = html("p", { class: "gs-meaning" });
    this.close = html("button", { class: "gs-button gs-close", "aria-label": "Close the explanation", title: "Close (Esc)" }, "×");
    this.close.addEventListener("click", () => this.hide(onClose));
    this.element = html("aside", { class: "gs-why", hidden: "", "aria-label": "Why?" }, html("div", { class: "gs-row" }, this.title, this.close), this.text, this.meaning);
  }

  ask(term, about, picture) {
    this.term = term;
    this.about = about;
    this.element.hidden = false;
    this.show(picture);
    this.title.focus({ preventScroll: true });
  }

  // Show an error instead of an explanation.
  report(title, text) {
    this.term = null;
    this.element.hidden = this.text.hidden = false;
    this.meaning.hidden = true;
    say(this.title, title);
    say(this.text, text);
  }

  // Update the open explanation for a new picture.
  show(picture) {
    if (this.element.hidden || this.term === null) return;
    const node = this.about.startsWith("node:") && picture.nodes.find((one) => `node:${one.id}` === this.about);
    const [name, meaning] = TERMS[node ? node.state : this.term] ?? ["", ""];
    const [title, text] = picture.answers?.[this.about] ?? (this.about ? ["Why?", WORDS.unexplained] : [name, ""]);
    say(this.title, title);
    say(this.text, text);
    this.text.hidden = !text;
    say(this.meaning, this.about ? `${name}: ${meaning}` : meaning);
    this.meaning.hidden = !meaning;
  }

  hide(then) {
    this.element.hidden = true;
    then?.();
  }
}

// The legend, with an expandable list of all terms that the view may show.
class Legend {
  constructor() {
    const key = (term, outline) => svg("svg", { width: 18, height: 18, viewBox: "-9 -9 18 18", "aria-hidden": "true", class: `gs-key gs-key-${term}` }, svg("path", { d: `M0 0${outline}` }));
    const short = Object.entries(LEGEND).map(([term, outline]) => learn(html("span", {}, key(term, outline), TERMS[term][0]), term));
    this.types = html("div", { class: "gs-types" });
    this.all = html("button", { class: "gs-button gs-all", "aria-expanded": "false" }, "Glossary");
    this.element = html("div", { class: "gs-legend", role: "group", "aria-label": "Legend" }, this.types, ...short, this.all);
    this.list = html("dl", { class: "gs-glossary", hidden: "", tabindex: 0, "aria-label": "Glossary" }, ...Object.values(TERMS).flatMap(([name, meaning]) => [html("dt", {}, name), html("dd", {}, meaning)]));
    this.all.addEventListener("click", () => {
      this.list.hidden = !this.list.hidden;
      put(this.all, { "aria-expanded": !this.list.hidden });
      if (!this.list.hidden) this.list.focus();
    });
  }

  // List a protocol's message types, given as [type, number sent].
  showTypes(types) {
    put(this.element, { "data-typed": Boolean(types) });
    while (this.types.children.length > (types ?? []).length) this.types.lastChild.remove();
    (types ?? []).forEach(([type, sent], i) => {
      const key = this.types.children[i] ?? this.types.appendChild(html("span", { class: "gs-type", style: `--c: ${tone(i)}` }, svg("svg", { viewBox: "-10 -10 24 20", "aria-hidden": true }, svg("path", { d: TYPE_SHAPES[i % TYPE_SHAPES.length] })), html("span", {})));
      say(key.lastChild, type.replace(/^([A-Z_]\w*\/)+/, "")); // without the classes of its layers
      put(key, { title: `${type}: ${sent.toLocaleString("en")} sent` });
    });
  }
}
