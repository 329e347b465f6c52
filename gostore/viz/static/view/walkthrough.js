// -- the player of a walkthrough (gostore.viz.live.walkthrough): one write or one rumour, step by step

const HOP_MS = 3200; // time to watch a hop of a write and to read its caption
const RUMOUR_MS = 12000; // total time for a rumour, if its steps then stay within ARRIVAL_MS
const ARRIVAL_MS = [150, 1500];
const IN_GRAPH = 0.6; // a graph plays its rumours unasked, and so takes only this share of the time
const CURVE = { width: 290, height: 80, left: 26, right: 8, top: 8, bottom: 18 };

class WalkthroughPlayer {
  // `show(walkthrough, index)` draws a step on the stage, and `send` passes a message to the kernel.
  constructor(show, send) {
    this.show = show;
    this.data = null;
    const button = (name, words, about, act) => {
      const found = html("button", { class: `gs-button gs-walk-${name}`, "aria-label": about, title: about }, words);
      found.addEventListener("click", act);
      return found;
    };
    this.title = html("h3", {});
    this.close = button("close gs-close", "×", "Close (Esc)", () => {
      this.apply({});
      send({ type: "follow", what: "nothing" });
    });
    this.back = button("back", "Back", "Previous step (left arrow)", () => this.pick(this.index - 1));
    this.toggle = button("toggle gs-primary", "", "Play or pause the steps", () => (this.timer ? this.pick(this.index) : this.play()));
    this.next = button("next", "Next", "Next step (right arrow)", () => this.pick(this.index + 1));
    this.count = html("span", { class: "gs-walk-count" });
    this.choice = html("select", { class: "gs-button gs-walk-choice", "aria-label": "Membership change" });
    this.choice.addEventListener("change", () => {
      const [node, epoch] = this.data.choices[this.choice.selectedIndex];
      send({ type: "follow", what: "rumour", node, epoch });
    });
    this.chart = svg("svg", { class: "gs-curve", viewBox: `0 0 ${CURVE.width} ${CURVE.height}`, role: "img" });
    this.list = html("ol", { class: "gs-walk-steps", tabindex: 0, "aria-label": "Steps" });
    new ResizeObserver(() => this.reveal()).observe(this.list);
    this.note = html("p", { class: "gs-walk-note" });
    this.spoken = html("div", { class: "gs-hidden", "aria-live": "polite" });
    const controls = html("div", { class: "gs-walk-controls" }, this.back, this.toggle, this.next, this.count);
    this.element = html("section", { class: "gs-walk", hidden: "" }, html("div", { class: "gs-row" }, this.title, this.close), this.choice, this.chart, this.list, this.note, controls, this.spoken);
  }

  reveal() {
    const item = this.list.children[this.index];
    if (item) this.list.scrollTop = item.offsetTop - Math.max(0, this.list.clientHeight - item.offsetHeight) / 2;
  }

  apply(data) {
    const fresh = data?.id !== this.data?.id;
    const atEnd = this.data && !this.timer && this.index === this.data.steps.length - 1;
    this.data = data?.steps ? data : null;
    this.element.hidden = !this.data;
    if (!this.data) {
      this.halt();
      return this.show(null);
    }
    put(this.element, { "data-kind": data.kind });
    say(this.title, data.title);
    put(this.title, { title: data.title });
    say(this.note, data.note);
    this.choice.replaceChildren(...(data.choices ?? []).map(([, , words]) => html("option", {}, words)));
    this.choice.selectedIndex = (data.choices ?? []).findIndex(([node, epoch]) => node === data.chosen[0] && epoch === data.chosen[1]);
    this.list.replaceChildren(...data.steps.map((step, i) => this.row(step, i)));
    if (fresh) this.index = data.steps.length;
    if (fresh || (atEnd && this.index < data.steps.length - 1)) this.play();
    else this.draw();
  }

  row(step, index) {
    const item = html("li", { "data-failed": step.failed }, html("i", {}, String(index + 1)), html("b", {}, step.label), html("time", {}, step.time), html("p", {}, step.caption));
    item.addEventListener("click", () => this.pick(index));
    return item;
  }

  // Play from the next step, or from the first if this one is the last.
  play() {
    const { steps, kind } = this.data;
    const lasts = kind === "write" || kind === "transaction" ? HOP_MS : Math.max(ARRIVAL_MS[0], Math.min(RUMOUR_MS / steps.length, ARRIVAL_MS[1])) * (kind === "rumour" && !this.data.places ? IN_GRAPH : 1);
    const advance = () => {
      this.index = this.index + 1 < this.data.steps.length ? this.index + 1 : 0;
      if (this.index === this.data.steps.length - 1) this.halt();
      this.draw();
    };
    this.halt();
    this.timer = setInterval(advance, lasts);
    advance();
  }

  halt() {
    clearInterval(this.timer);
    this.timer = 0;
  }

  pick(index) {
    this.halt();
    this.index = Math.max(0, Math.min(index, this.data.steps.length - 1));
    this.draw();
  }

  // Handle a key, and return whether it was one of the player's.
  key(event) {
    if (!this.data || event.target.matches("input, select, .gs-node")) return false;
    const button = { ArrowLeft: this.back, ArrowRight: this.next }[event.key];
    button?.click();
    if (button) event.preventDefault();
    return Boolean(button);
  }

  draw() {
    const { steps } = this.data;
    [...this.list.children].forEach((item, i) => put(item, { "data-when": i < this.index ? "past" : i > this.index ? "future" : "now", "aria-current": i === this.index ? "step" : "false" }));
    this.reveal();
    const last = this.index === steps.length - 1;
    say(this.toggle, this.timer ? "Pause" : last ? "Replay" : "Play");
    say(this.count, this.data.curve ? `${this.index + 1} of ${this.data.members} nodes informed` : `${steps[0].table ? "replay, " : ""}step ${this.index + 1} of ${steps.length}`);
    say(this.spoken, steps[this.index].caption);
    // A disabled button would lose the keyboard's focus.
    put(this.back, { "aria-disabled": this.index === 0 });
    put(this.next, { "aria-disabled": last });
    if (this.data.curve) this.drawCurve();
    this.show(this.data, this.index);
  }

  // Draw the number of informed nodes over time: faint in full, and solid up to the current step.
  drawCurve() {
    const { curve, members, steps } = this.data;
    const [left, right, top, bottom] = [CURVE.left, CURVE.width - CURVE.right, CURVE.top, CURVE.height - CURVE.bottom];
    const end = curve[curve.length - 1][0] || 1;
    const spots = curve.map(([time, count]) => [left + ((right - left) * time) / end, bottom - ((bottom - top) * count) / members]);
    const stairs = (some) => `M${left} ${bottom}${some.map(([x, y]) => `H${px(x)}V${px(y)}`).join("")}`;
    const [x, y] = spots[this.index];
    const solid = stairs(spots.slice(0, this.index + 1));
    const label = (lx, ly, anchor, words) => svg("text", { x: lx, y: ly, "text-anchor": anchor }, String(words));
    put(this.chart, { "aria-label": `Informed nodes over time: ${this.index + 1} of ${members} after ${steps[this.index].time}` });
    this.chart.replaceChildren(
      svg("path", { class: "gs-curve-axes", d: `M${left} ${top}H${right}M${left} ${bottom}H${right}` }),
      svg("path", { class: "gs-curve-all", d: stairs(spots) }),
      svg("path", { class: "gs-curve-area", d: `${solid}V${bottom}Z` }),
      svg("path", { class: "gs-curve-line", d: solid }),
      svg("circle", { cx: px(x), cy: px(y), r: 3.5 }),
      label(left - 6, top + 4, "end", members),
      label(left - 6, bottom + 4, "end", 0),
      label(left, CURVE.height - 3, "start", "informed nodes over time"),
      label(right, CURVE.height - 3, "end", steps[steps.length - 1].time),
    );
  }
}
