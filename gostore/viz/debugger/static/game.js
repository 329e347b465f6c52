// The moves of a game, below the diagram. The kernel holds the game; this shows its choices and sends the player's.

const VARIANTS = {
  double: ["2×", "deliver, and keep a copy in flight"],
  lose: ["✕", "drop the message"],
  cut: ["⚡", "take this step, but crash the node before its state is saved"],
  cut_copy: ["2×⚡", "deliver, keep a copy in flight, and crash the node before its state is saved"],
};

class Moves {
  constructor(app) {
    this.app = app;
    this.lights = make("span", { class: "gd-lights" });
    this.scope = make("p", { class: "gd-scope" });
    this.branches = make("span", { class: "gd-branches" });
    this.options = make("div", { class: "gd-options" });
    this.element = make("section", { class: "gd-moves" }, make("div", { class: "gd-bar" }, this.lights, this.branches), this.scope, this.options);
  }

  draw() {
    const { trace, cursor, pending } = this.app;
    const { game } = trace;
    this.element.hidden = !game;
    if (!game) return;
    const position = game.positions[cursor];
    const isCurrent = position === game.at;
    this.element.dataset.busy = pending > 0;
    this.lights.replaceChildren(...game.lights.map(([name, holds]) => {
      if (game.pending.includes(name)) return make("span", { "data-holds": "pending" }, `${name} (not evaluated yet)`);
      return make("span", { "data-holds": holds, title: holds ? "holds so far" : "violated" }, name);
    }));
    this.lights.hidden = !isCurrent && (trace.offline || position < 0);
    this.scope.textContent = this.scope.title = game.scope.join(" ");
    const hadFocus = this.element.contains(document.activeElement) && document.activeElement;
    const column = hadFocus?.closest?.("[data-node]")?.dataset.node;
    this.drawBranches();
    const notice = (text, look = "gd-notice") => this.options.replaceChildren(make("p", { class: look, role: "status" }, text));
    if (isCurrent && game.wrong) notice(`${game.wrong}. ${game.summary}`, "gd-wrong");
    else if (trace.offline) notice("This is a saved page. To choose further steps, open the debugger in the notebook.");
    else if (position < 0) notice("This step belongs to the recorded run, before you began to choose the steps.");
    else if (isCurrent) this.drawOptions();
    if (hadFocus && !hadFocus.isConnected) (this.options.querySelector(`[data-node="${column}"] button:enabled`) ?? this.options.querySelector("button:enabled") ?? this.app.root).focus({ preventScroll: true });
  }

  drawOptions() {
    const { app } = this;
    const { game, nodes } = app.trace;
    const columns = nodes.map((name) => app.trace.labelled(name)).map((name, node) => make("div", { "data-node": node, role: "group", "aria-label": name }, make("b", {}, name), make("div")));
    const lines = new Map(); // a move -> its line, to which its variants are added
    game.options.forEach(([node, kind, words, off], option) => {
      const [sign, meaning] = VARIANTS[kind] ?? (kind === "message" ? [game.buttons[option], `deliver ${words}`] : [words, words]);
      const key = `${node} ${game.subjects[option]} ${words}`;
      const title = game.hints[option] || meaning;
      const button = make("button", { "data-option": option, "data-kind": kind, title: off || title, "aria-label": VARIANTS[kind] ? `${title}: ${words}` : title }, app.trace.labelled(sign));
      button.disabled = Boolean(off);
      button.onclick = () => app.pending || app.request({ type: "act", option });
      if (VARIANTS[kind]) lines.get(key)?.append(button);
      else lines.set(key, columns[node].lastChild.appendChild(make("span", { class: "gd-move" }, button)));
    });
    this.options.replaceChildren(...columns.filter((column) => column.lastChild.children.length));
  }

  // Return the last position of each execution that has been tried.
  leaves() {
    const { tree } = this.app.trace.game;
    const parents = new Set(tree.map(([parent]) => parent));
    return [...tree.keys()].filter((position) => !parents.has(position));
  }

  drawBranches() {
    const { game, offline } = this.app.trace;
    const leaves = offline ? [] : this.leaves();
    const buttons = leaves.map((leaf, index) => {
      const [, words, isWrong] = game.tree[leaf];
      const button = this.app.button("branch-line", `${index + 1}${isWrong ? " ✖" : ""}`, `The branch that ends with: ${words} (B)`, () => this.app.request({ type: "go", to: leaf }));
      button.setAttribute("aria-pressed", game.positions.includes(leaf));
      return button;
    });
    this.branches.replaceChildren(...(leaves.length > 1 ? ["Branches", ...buttons] : []));
  }

  nextBranch() {
    const buttons = [...this.branches.querySelectorAll("button")];
    buttons[(buttons.findIndex((button) => button.getAttribute("aria-pressed") === "true") + 1) % buttons.length]?.click();
  }
}
