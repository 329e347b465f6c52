// The cards of a store's apps below the default view: each app's state, what it holds, and its own buttons.

import { button, html, put, say } from "./dom.js";

/**
 * @typedef {{
 *   name: string, state: string, holdings: string, is_holder: boolean, details: string, can: string[]
 * }} AppRow
 * @typedef {{ rows: AppRow[], count: number }} Apps
 */

class AppCard {
  /** @param {string} name @param {AppStrip} strip */
  constructor(name, { act, labels }) {
    this.state = html("span", { class: "gs-app-state" });
    this.holdings = html("div", { class: "gs-app-holdings" });
    this.details = html("div", { class: "gs-app-details" });
    this.buttons = Object.entries(labels).map(([what, [label]]) =>
      button("", label, () => act(what, name), { "data-app-act": what, "aria-label": `${label} ${name}` }),
    );
    const head = html("div", {}, html("b", { title: name }, name), " ", this.state);
    const texts = html("div", { class: "gs-app-texts" }, head, this.holdings, this.details);
    const actions = html("div", { class: "gs-app-buttons" }, ...this.buttons);
    this.element = html("li", { class: "gs-app", "data-app": name }, texts, actions);
  }

  /** @param {AppRow} row @param {boolean} isLive */
  apply({ state, holdings, is_holder: isHolder, details, can }, isLive) {
    put(this.element, { "data-state": state, "data-holder": isHolder, title: `${holdings}\n${details}`.trim() });
    say(this.state, state);
    say(this.holdings, holdings);
    say(this.details, details);
    for (const one of this.buttons) {
      one.hidden = !can.includes(one.dataset.appAct ?? "");
      one.disabled = !isLive;
    }
  }
}

export class AppStrip {
  /** @param {(what: string, name: string) => void} act Injects a fault. @param {Record<string, string[]>} labels */
  constructor(act, labels) {
    this.labels = labels;
    this.act = act;
    /** @type {Map<string, AppCard>} The cards are kept, because a click is lost if its button is replaced meanwhile. */
    this.cards = new Map();
    this.more = html("li", { class: "gs-app-more" });
    this.element = html("ul", { class: "gs-apps", "aria-label": "Apps", hidden: "" });
    this.count = 0;
    /** @type {string[]} The apps that do not run, the one whose trouble is newest first. */
    this.troubled = [];
    this.element.addEventListener("scroll", () => this.countHidden());
    new ResizeObserver(() => requestAnimationFrame(() => this.reveal())).observe(this.element);
    // The second click of a double click would hit the button that has taken the place of the first.
    this.element.addEventListener("click", (event) => event.detail > 1 && event.stopPropagation(), { capture: true });
  }

  /** @param {Apps | undefined} apps @param {boolean} isLive Whether the picture shows the present. */
  apply(apps, isLive) {
    const { rows = [], count = 0 } = apps ?? {};
    this.element.hidden = !rows.length;
    const before = [...this.cards.keys()].join();
    this.cards = new Map(rows.map(({ name }) => [name, this.cards.get(name) ?? new AppCard(name, this)]));
    if ([...this.cards.keys()].join() !== before) {
      this.element.replaceChildren(...[...this.cards.values()].map(({ element }) => element), this.more);
    }
    for (const row of rows) this.cards.get(row.name)?.apply(row, isLive);
    this.count = count;
    const troubled = rows.filter(({ state }) => state !== "running").map(({ name }) => name);
    const news = troubled.filter((name) => !this.troubled.includes(name));
    this.troubled = [...news, ...this.troubled.filter((name) => troubled.includes(name))];
    if (news.length) this.reveal();
    else this.countHidden();
  }

  /** Scroll to the app whose trouble is newest, unless it is in sight. */
  reveal() {
    const card = this.cards.get(this.troubled[0])?.element;
    if (card && !this.isInSight(card)) this.element.scrollTop = card.offsetTop - 3;
    this.countHidden();
  }

  /** @param {HTMLElement} card */
  isInSight({ offsetTop, offsetHeight }) {
    const { scrollTop, clientHeight } = this.element;
    return offsetTop >= scrollTop && offsetTop + offsetHeight <= scrollTop + clientHeight;
  }

  countHidden() {
    if (!this.count) return;
    const hidden = this.count - [...this.cards.values()].filter(({ element }) => this.isInSight(element)).length;
    this.more.hidden = !hidden;
    say(this.more, `+ ${hidden} more ${hidden === 1 ? "app" : "apps"}`);
  }
}
