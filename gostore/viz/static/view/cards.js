// A card for each node with its attributes, and messages animated from card to card. Used by steps.js and play.js.

const FLIGHT_MS = 500;
const calm = () => matchMedia("(prefers-reduced-motion: reduce)").matches;

class Cards {
  constructor(names) {
    this.cards = new Map();
    this.element = make("div", { class: "gs-cards", "data-many": names.length > 4 });
    for (const name of names) {
      const state = make("span", { class: "gs-card-state" });
      const list = make("div", { class: "gs-held" }); // not a <dl>, which JupyterLab would restyle
      const card = make("section", { "aria-label": name }, make("h4", {}, name, state), list);
      this.cards.set(name, { card, state, list });
      this.element.append(card);
    }
  }

  // Draw the cards. `nodes` maps name -> {state, attributes: [[name, text], ...]}. Changes since `before` are
  // highlighted.
  draw(nodes, before = {}) {
    for (const [name, { card, state, list }] of this.cards) {
      const { state: word = "", attributes = [] } = nodes[name] ?? {};
      const old = new Map(before[name]?.attributes ?? []);
      state.textContent = word;
      card.dataset.state = word;
      list.replaceChildren(
        ...attributes.map(([key, text]) => {
          const changed = before[name] !== undefined && old.get(key) !== text;
          const value = make("span", { title: changed && old.has(key) ? `was ${old.get(key)}` : text }, text);
          return make("div", changed ? { "data-changed": "" } : {}, make("i", {}, `${key} =`), value);
        }),
      );
    }
  }

  // Animate a message for half a second. The promise resolves when it arrives or another animation starts.
  fly(from, to, text) {
    this.land?.();
    for (const [name, { card }] of this.cards) card.classList.toggle("gs-card-now", name === to);
    const target = this.cards.get(to)?.card;
    if (!target || !text || calm()) return Promise.resolve();
    const home = this.element.getBoundingClientRect();
    const end = target.getBoundingClientRect();
    const start = this.cards.get(from)?.card.getBoundingClientRect() ?? { left: end.left, top: home.top - 40, width: end.width };
    const at = (box) => `translate(${box.left - home.left + box.width / 2}px, ${box.top - home.top + 6}px) translate(-50%, 0)`;
    const message = make("div", { class: "gs-flying", "aria-hidden": "true" }, text);
    this.element.append(message);
    return new Promise((done) => {
      const flight = message.animate([{ transform: at(start) }, { transform: at(end) }], { duration: FLIGHT_MS, easing: "ease-in-out", fill: "both" });
      this.land = () => {
        this.land = null;
        flight.cancel();
        message.remove();
        done();
      };
      flight.onfinish = this.land;
    });
  }
}
