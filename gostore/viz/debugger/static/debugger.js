// The debugger's controls: the cursor, the filters, the search, the keys, and the requests to the kernel.

const PLAY_MS = 450;
const CHIPS_MAX = 24; // of nodes, and of message types
const KEYS = [
  ["← → ↑ ↓", "previous or next step"], ["Shift ← →", "previous or next step of the same node"], ["Page ↑ ↓, Home, End", "jump several steps, or to the first or last"],
  ["Space", "play or pause"], ["G", "go to a step by its number"], ["S", "go to the step that sent this message"],
  ["V, T", "go to the violation, or to the step that made it unavoidable (the turning point)"], ["/", "search; Enter or N finds the next match, with Shift the previous"],
  ["C", "show only the causes of this step"], ["E", "show only the steps that explain the failure, or the steps that you asked for"], ["+ −", "zoom, also with Ctrl and the wheel"],
  ["X", "switch between state and code"], ["O", "continue interactively from this step"], ["B, U", "in interactive mode: switch to the next branch (B), go one step back (U)"], ["F", "full screen"],
  ["Esc", "clear the search and all filters"], ["Tab, Enter", "move to the next button (Tab), press it (Enter)"],
];

class Debugger {
  // `model` is the widget's model, or null in a saved page.
  constructor(model) {
    this.model = model;
    this.controls = {};
    this.pending = this.loads = 0;
    this.root = make("div", { class: "gd", tabindex: 0, "data-lm-suppress-shortcuts": "true", role: "application", "aria-label": "Debugger" });
    [this.diagram, this.overview, this.inspector, this.moves] = [new Diagram(this), new Overview(this), new Inspector(this), new Moves(this)];
    this.build();
    this.root.addEventListener("keydown", (event) => this.onKey(event));
    new ResizeObserver(() => this.refresh()).observe(this.diagram.element);
    followEditor(this.root, () => this.refresh());
    this.root.addEventListener("fullscreenchange", () => model?.send({ type: "screen", full: Boolean(document.fullscreenElement) }));
    model?.on("change:data", () => this.load(model.get("data")));
    model?.on("msg:custom", (message) => this.onMessage(message));
  }

  button(name, label, title, act) {
    const button = (this.controls[name] = make("button", { title, "data-act": name }, label));
    if (!/[a-z]{2}/.test(label)) button.setAttribute("aria-label", title);
    button.onclick = act;
    return button;
  }

  build() {
    const button = this.button.bind(this);
    const group = (...buttons) => make("span", { class: "gd-group" }, ...buttons);
    this.title = make("div", { class: "gd-title", role: "heading", "aria-level": 3 });
    this.stepInput = make("input", { class: "gd-step-input", inputmode: "numeric", "aria-label": "Step number", title: "Go to a step (G)" });
    this.stepInput.onchange = () => this.goToStep(this.stepInput.value);
    [this.stepWord, this.clock, this.matches] = [make("span"), make("span", { class: "gd-clock" }), make("span", { class: "gd-matches" })];
    this.query = make("input", { class: "gd-search", type: "search", placeholder: "Search  /", "aria-label": "Search steps, messages and changed values" });
    this.query.oninput = () => this.search(1);
    this.chips = make("div", { class: "gd-bar gd-chips" });
    this.note = make("p", { class: "gd-note", role: "status" });
    this.help = make("dl", { class: "gd-help", hidden: "" }, ...KEYS.flatMap(([keys, meaning]) => [make("dt", {}, keys), make("dd", {}, meaning)]));
    this.root.append(
      make("div", { class: "gd-bar" }, this.title,
        button("analyse", "Find the turning point", "Find the step after which the violation was unavoidable", () => this.request({ type: "analyse" }, "Looking for the turning point …")),
        button("take-over", "Take over from here", "Choose the messages, timeouts and crashes yourself from this step on (O)", () => this.request({ type: "branch", step: this.trace.stepAt(this.cursor) }, "Starting interactive mode …")),
        button("search-failure", "Find a counterexample", "Search the interleavings for a short violation", () => this.request({ type: "search" }, "Searching …")),
        button("again", "Restart", "Discard all steps that you chose, and start again", () => this.request({ type: "again" })),
        button("return", "Back to the run", "Stop choosing steps, and return to the recorded run", () => this.request({ type: "return" })),
        button("save", "Save", "Save as one HTML file that works without the notebook", () => reachesKernel(this.model, this.root) && ((this.isSaving = true), this.say("Saving the HTML file …"), this.model.send({ type: "save" }))),
        button("full", "Full screen", "Use the whole screen (F)", () => (document.fullscreenElement ? document.exitFullscreen() : this.root.requestFullscreen())),
        button("help", "?", "Keys (?)", () => (this.help.hidden = !this.help.hidden))),
      make("div", { class: "gd-bar" },
        group(button("first", "⇤", "First step (Home)", () => this.move(-Infinity)), button("back", "←", "Previous step (←)", () => this.move(-1)),
          button("play", "Play", "Play or pause (Space)", () => this.play(!this.timer)),
          button("next", "→", "Next step (→)", () => this.move(1)), button("last", "⇥", "Last step (End)", () => this.move(Infinity))),
        make("label", { class: "gd-position" }, this.stepWord, this.stepInput, this.clock),
        make("span", { class: "gd-group gd-find" }, this.query, this.matches,
          button("previous-match", "↑", "Previous match (Shift N)", () => this.goToMatch(-1)), button("next-match", "↓", "Next match (N)", () => this.goToMatch(1))),
        group(button("scope", "Selection", "Only the steps that explain the failure, or that you asked for (E)", () => ((this.isScoped = !this.isScoped), this.filter())),
          button("causes", "Causes", "Only the causes of this step (C)", () => ((this.causes = this.causes ? null : this.trace.causesOf((this.effect = this.cursor))), (this.isScoped = false), this.filter()))),
        group(button("zoom-out", "−", "Zoom out (−)", () => this.diagram.zoomBy(1)), button("zoom-in", "+", "Zoom in (+)", () => this.diagram.zoomBy(-1)))),
      this.chips, this.overview.element, make("div", { class: "gd-main" }, this.diagram.element, this.moves.element, this.inspector.element, this.help), this.note);
  }

  // -- the kernel

  async load(packed) {
    const [ticket, wanted] = [++this.loads, this.pending > 1 ? this.wanted : undefined];
    const data = await unpack(packed);
    if (ticket !== this.loads) return;
    const old = this.trace;
    clearTimeout(old?.preparing);
    const trace = (this.trace = new Trace(data));
    if (!trace.length) return this.root.replaceChildren(make("p", { class: "gd-notice" }, `${trace.title}: no events`));
    if (old?.key === "run" && trace.key !== "run") this.runCursor = this.cursor;
    if (old?.key !== trace.key) this.reset(old && trace.key === "run" ? this.runCursor : undefined);
    if (trace.game) {
      const isInPrologue = old?.game?.at === trace.game.at && old.game.positions[this.cursor] < 0;
      const row = trace.game.positions.lastIndexOf(wanted ?? trace.game.at);
      if (!isInPrologue) this.cursor = row < 0 ? trace.game.positions.lastIndexOf(trace.game.at) : row;
      if (old?.length !== trace.length) this.causes = null;
      this.causes &&= trace.causesOf(this.effect);
    }
    if (this.isScoped && trace.selection) trace.selection.push(...trace.marks.map(([, row]) => row));
    this.say(trace.offline && trace.game ? "" : trace.note);
    this.filter();
    trace.prepare();
    if (!this.model) return;
    if (!trace.states.complete) this.model.send({ type: "states", start: trace.changeCount });
    if (trace.canAnalyse && trace.isShort) this.request({ type: "analyse" });
  }

  reset(cursor) {
    const { trace } = this;
    [this.hiddenNodes, this.hiddenTypes, this.causes, this.query.value] = [new Set(), new Set(), null, ""];
    this.isScoped = cursor === undefined && trace.selection?.length > 0 && (trace.scope === "Selection" || trace.length > 30);
    const marked = trace.marks.find(([kind]) => kind === "violation" || kind === "event")?.[1];
    const row = cursor ?? trace.start ?? marked ?? (this.isScoped ? trace.selection.at(-1) : trace.length - 1);
    this.cursor = trace.stepAround(Math.min(Math.max(row, 0), trace.length - 1))[1];
  }

  request(message, note) {
    if (!reachesKernel(this.model, this.root)) return;
    this.pending++;
    if (message.type !== "analyse") this.wanted = message.type === "go" ? message.to : undefined;
    if (note) this.say(note);
    this.model.send(message);
    this.moves.draw();
  }

  async onMessage({ type, data, html }) {
    if (type === "done") {
      this.pending = Math.max(this.pending - 1, 0);
      if (this.note.textContent.endsWith("…")) this.say(this.trace.note);
      this.moves.element.dataset.busy = this.pending > 0;
    } else if (type === "page" && this.isSaving) {
      const link = make("a", { href: URL.createObjectURL(new Blob([html], { type: "text/html" })), download: "run.html" });
      link.click();
      setTimeout(() => URL.revokeObjectURL(link.href), 60000);
      this.isSaving = false;
      this.say("Saved as run.html among your downloads.");
    } else if (type === "states") {
      const [trace, states] = [this.trace, await unpack(data)];
      if (trace !== this.trace || trace.key !== "run" || trace.states.complete) return;
      const wasUnknown = this.cursor >= trace.states.known;
      trace.addStates(states);
      if (!trace.states.complete) this.model.send({ type: "states", start: trace.changeCount });
      trace.prepare();
      if (trace.states.complete) this.filter();
      else if (wasUnknown) this.inspector.draw();
    }
  }

  // -- filters and search

  // Return whether a row passes the filters by node, message type and cause.
  passes(row) {
    const { trace, hiddenTypes } = this;
    if (this.hiddenNodes.has(trace.rows.node[row]) || (this.causes && !this.causes[row])) return false;
    if (!hiddenTypes.size) return true;
    if (trace.received[row] >= 0) return !hiddenTypes.has(trace.messages.type[trace.received[row]]);
    // A timer or a save is hidden with the messages that it sends.
    const types = [];
    for (let item = trace.rows.first[row]; item < trace.rows.first[row + 1]; item++) {
      if (trace.items.what[item] === VALUE) return true;
      if (trace.items.what[item] === SEND) types.push(trace.messages.type[trace.items.ref[item]]);
    }
    return !types.length || types.some((type) => !hiddenTypes.has(type));
  }

  filter() {
    const { trace } = this;
    const scope = this.isScoped ? new Set(trace.selection) : null;
    const shown = [];
    this.places = new Int32Array(trace.length).fill(-1);
    for (let row = 0; row < trace.length; row++) if ((!scope || scope.has(row)) && this.passes(row)) this.places[row] = shown.push(row) - 1;
    this.shown = Int32Array.from(shown);
    this.found = trace.search(this.query.value, (row) => this.passes(row));
    this.refresh();
  }

  // Search for the text in the search box, and go to the nearest match in the direction `way`.
  search(way) {
    this.found = this.trace.search(this.query.value, (row) => this.passes(row));
    if (!this.found.length || this.isFound(this.cursor)) this.draw();
    else this.goToMatch(way);
  }

  isFound(row) {
    return this.found[bisect(this.found.length, (index) => this.found[index] < row)] === row;
  }

  goToMatch(way) {
    const { found } = this;
    const [first, last] = this.trace.stepAround(this.cursor);
    const next = way < 0 ? bisect(found.length, (index) => found[index] < first) - 1 : bisect(found.length, (index) => found[index] <= last);
    if (found.length) this.go(found.at(next % found.length));
  }

  // -- the cursor

  // Go to a row, and drop the filters that hide it.
  go(row) {
    const { trace } = this;
    this.cursor = trace.stepAround(row)[1];
    if (this.note.textContent !== trace.note) this.say("");
    const position = trace.game?.positions[this.cursor];
    if (this.model && position >= 0 && position !== ((this.pending ? this.wanted : undefined) ?? trace.game.at)) this.request({ type: "go", to: position });
    if (this.places[row] >= 0) return this.draw();
    this.isScoped = false;
    if (this.causes && !this.causes[row]) this.causes = null;
    this.hiddenNodes.delete(trace.rows.node[row]);
    if (!this.passes(row)) this.hiddenTypes.clear();
    this.filter();
  }

  goNear(row) {
    const place = Math.min(bisect(this.shown.length, (index) => this.shown[index] < row), this.shown.length - 1);
    if (place >= 0) this.go(this.shown[place]);
  }

  goToStep(text) {
    const { step } = this.trace.rows;
    const wanted = Number(text.replace(/[, ]/g, ""));
    const row = text.trim() && Number.isInteger(wanted) && wanted >= 0 ? step.findIndex((number) => number >= wanted) : -1;
    if (row >= 0) return this.go(row);
    this.say(`Step ${text} does not exist; the last step is ${this.trace.stepAt(step.length - 1)}.`);
    this.draw();
  }

  // Move by a number of the rows that are shown, or to the next one that `fits`. Return whether the cursor has moved.
  move(by, fits = () => true) {
    const { shown } = this;
    const [first, last] = this.trace.stepAround(this.cursor);
    const next = by < 0 ? bisect(shown.length, (place) => shown[place] < first) - 1 : bisect(shown.length, (place) => shown[place] <= last);
    if (next < 0 || next >= shown.length) return false;
    let place = Math.min(Math.max(next + by - Math.sign(by), 0), shown.length - 1);
    while (place in shown && !fits(shown[place])) place += Math.sign(by);
    if (place in shown) this.go(shown[place]);
    return place in shown;
  }

  play(isOn) {
    clearInterval(this.timer);
    if (isOn && this.cursor >= this.shown.at(-1)) this.move(-Infinity);
    this.timer = isOn ? setInterval(() => (this.root.isConnected && this.move(1)) || this.play(false), PLAY_MS) : null;
    this.controls.play.textContent = isOn ? "Pause" : "Play";
  }

  onKey(event) {
    if (event.ctrlKey || event.metaKey || event.altKey || event.key === "Tab" || !this.shown) return;
    event.stopPropagation(); // otherwise the notebook would act on the key, too
    const { key, shiftKey, target } = event;
    if (target.tagName === "INPUT") {
      if (key === "Enter" && target === this.query) this.goToMatch(shiftKey ? -1 : 1);
      else if (key === "Enter" || key === "Escape") (event.preventDefault(), this.root.focus({ preventScroll: true }));
      return;
    }
    if ((key === " " || key === "Enter") && target.matches("button, summary")) return;
    const isFiltered = !this.help.hidden || this.query.value || this.causes || this.hiddenNodes.size || this.hiddenTypes.size;
    if (key === "Escape" && !isFiltered && this.root.closest("dialog")) return; // the browser closes the dialog
    if (key === "Escape" && !isFiltered && !this.model) window.parent.postMessage({ escape: true }, "*");
    const { trace, cursor } = this;
    const press = (name) => () => this.controls[name].hidden || this.controls[name].click();
    const step = (way) => () => this.move(way, (row) => !shiftKey || trace.rows.node[row] === trace.rows.node[cursor]);
    const mark = (kind) => () => trace.marks.filter((one) => one[0] === kind).forEach(([, row]) => this.go(row));
    const act = {
      arrowleft: step(-1), arrowup: step(-1), u: step(-1), arrowright: step(1), arrowdown: step(1), pageup: () => this.move(-15), pagedown: () => this.move(15),
      home: press("first"), end: press("last"), " ": press("play"), c: press("causes"), e: press("scope"), o: press("take-over"), f: press("full"), "?": press("help"),
      "+": press("zoom-in"), "=": press("zoom-in"), "-": press("zoom-out"), v: mark("violation"), t: mark("turning"), n: () => this.goToMatch(shiftKey ? -1 : 1),
      "/": () => (this.query.focus(), this.query.select()), g: () => (this.stepInput.focus(), this.stepInput.select()), b: () => this.moves.nextBranch(),
      s: () => this.inspector.step.querySelector("[data-key=sender]")?.click(),
      x: () => this.inspector.show(this.inspector.tab === "state" ? "code" : "state"),
      escape: () => ((this.help.hidden = true), this.reset(cursor), this.filter()),
    }[key.toLowerCase()];
    if (!act) return;
    event.preventDefault();
    act();
  }

  // -- drawing

  say(text) {
    this.note.textContent = text;
  }

  colorOf(type) {
    return TYPE_COLORS[this.root.dataset.theme][type % TYPE_COLORS.light.length];
  }

  shapeOf(type) {
    return TYPE_SHAPES[type % TYPE_SHAPES.length];
  }

  rowColor(row) {
    const message = this.trace.received[row];
    return message < 0 ? this.colors.muted : this.colorOf(this.trace.messages.type[message]);
  }

  typeLabel(type, text = this.trace.types[type]) {
    return make("span", { class: "gd-type", style: `color: ${this.colorOf(type)}; --shape: path("${this.shapeOf(type)}")` }, text);
  }

  sentenceOf(row) {
    return this.elementsOf(this.trace.sentence(row));
  }

  elementsOf(parts) {
    return parts.map(([text, look, type]) => (look === "type" ? this.typeLabel(type, text) : make("span", look ? { class: `gd-${look}` } : {}, this.trace.labelled(text.slice(0, 500)))));
  }

  // Draw everything, after a change of the run, the filters, the theme or the size.
  refresh() {
    if (!this.shown || !this.root.isConnected) return;
    Object.assign(this.root.dataset, { mode: this.trace.key, narrow: this.root.clientWidth <= 600 });
    const style = getComputedStyle(this.root);
    const names = ["paper", "ink", "muted", "line", "lane", "accent", "bad", "turning", "found"];
    this.colors = Object.fromEntries(names.map((name) => [name, style.getPropertyValue(`--gd-${name}`)]));
    this.drawChips();
    this.overview.drawTracks();
    this.draw();
  }

  drawChips() {
    const { trace } = this;
    const focused = [...this.chips.querySelectorAll("button")].indexOf(document.activeElement);
    const toggles = (name, hidden, all, labelOf) => all.slice(0, CHIPS_MAX).map((item) => {
      const chip = this.button(name, "", "Click to hide or show; Shift-click to show only this", (event) => {
        const isAlone = hidden.size === all.length - 1 && !hidden.has(item);
        if (event.shiftKey) all.forEach((other) => (other === item || isAlone ? hidden.delete(other) : hidden.add(other)));
        else if (!hidden.delete(item)) hidden.add(item);
        this.filter();
      });
      chip.removeAttribute("aria-label");
      chip.setAttribute("aria-pressed", !hidden.has(item));
      chip.append(labelOf(item));
      return chip;
    });
    const places = trace.marks.map(([kind, row, label]) => {
      const chip = this.button("mark", kind === "landmark" ? `Step ${trace.stepAt(row)}: ${label}` : `${label} ${trace.stepAt(row)}`, (kind === "turning" && trace.turning) || `Go to step ${trace.stepAt(row)}`, () => this.go(row));
      chip.dataset.kind = kind;
      return chip;
    }).filter((chip) => !["fact", "origin"].includes(chip.dataset.kind));
    const count = (remark) => [...trace.remarks.values()].filter((other) => other === remark).length;
    const clues = [
      [count("late"), "late", "receives late", "Messages that arrived out of order"],
      [count("duplicate"), "duplicate", "receives duplicate", "Duplicated messages"],
      [count("altered"), "altered", "receives altered", "Messages that a fault has changed"],
      [trace.removals, "shrinking", "removes", "Steps that remove entries from a list"],
    ].filter(([number]) => number).map(([number, label, query, title]) => this.button(label, `${number.toLocaleString("en")} ${label}`, `${title}: go to the previous one`, () => {
      const isNew = this.query.value !== query;
      this.query.value = query;
      if (isNew) this.search(-1);
      else this.goToMatch(-1);
    }));
    const types = [...trace.types.keys()].sort((one, other) => (trace.types.length > CHIPS_MAX ? trace.typeCounts[other] - trace.typeCounts[one] : 0));
    const filters = [...toggles("node", this.hiddenNodes, trace.lanes, (node) => trace.nameOf(node)), ...toggles("type", this.hiddenTypes, types, (type) => this.typeLabel(type))];
    this.chips.replaceChildren(make("span", { class: "gd-group gd-toggles" }, ...filters), make("span", { class: "gd-group gd-places" }, ...clues, ...places));
    if (focused >= 0) (this.chips.querySelectorAll("button")[focused] ?? this.root).focus({ preventScroll: true });
  }

  // Draw what depends on the cursor.
  draw() {
    if (!this.colors) return;
    const { trace, cursor, controls, found } = this;
    const [step, time] = [trace.rows.step[cursor], trace.rows.time[cursor]];
    if (this.title.title !== trace.title) this.title.replaceChildren(...withCode((this.title.title = trace.title)));
    this.stepWord.textContent = step < 0 ? "After step" : "Step";
    this.stepInput.value = trace.stepAt(cursor);
    this.root.dataset.step = trace.game ? "" : trace.stepAt(cursor); // the live view follows this cursor
    if (!this.model) window.parent.postMessage({ step: this.root.dataset.step }, "*");
    const total = String(trace.stepAt(trace.length - 1));
    this.stepInput.style.width = `${total.length + 2}ch`;
    this.clock.textContent = `of ${total}${trace.clock === "seconds" ? ` · ${time.toFixed(4)} s` : ""}`;
    const match = this.isFound(cursor) ? `${bisect(found.length, (index) => found[index] <= cursor)} of ` : "";
    this.matches.textContent = this.query.value.trim() ? `${match}${found.length}${match ? "" : " found"}` : "";
    const focused = document.activeElement;
    const offered = {
      analyse: this.model && trace.canAnalyse && !trace.isShort, "take-over": this.model && trace.canBranch,
      "search-failure": this.model && trace.game, again: this.model && trace.game,
      return: this.model && trace.canReturn, save: this.model, scope: trace.selection?.length, full: this.model && document.fullscreenEnabled,
    };
    for (const [name, isOffered] of Object.entries(offered)) controls[name].hidden = !isOffered;
    if (focused?.hidden && this.root.contains(focused)) this.root.focus({ preventScroll: true });
    controls.scope.textContent = trace.scope ?? "";
    controls.scope.setAttribute("aria-pressed", this.isScoped);
    controls.causes.textContent = this.causes ? `Causes of ${trace.stepAt(this.effect)}` : "Causes";
    controls.causes.setAttribute("aria-pressed", Boolean(this.causes));
    this.moves.draw();
    this.diagram.follow();
    this.overview.draw();
    this.inspector.draw();
  }
}

const debuggers = new WeakMap(); // model -> its latest debugger, which is reused when the notebook rewrites the output

function show(model, element) {
  let app = debuggers.get(model);
  if (!app || (app.root.isConnected && !element.contains(app.root))) {
    debuggers.set(model, (app = new Debugger(model)));
    app.root.addEventListener("focusin", ({ target }) => (app.focused = target));
    app.root.addEventListener("focusout", () => setTimeout(() => app.root.isConnected && !app.root.contains(document.activeElement) && (app.focused = null)));
    app.load(model.get("data"));
  }
  element.replaceChildren(app.root);
  app.refresh();
  // The choices of a game may have been redrawn while the notebook had removed the output.
  const successor = app.focused?.matches("[data-option]") ? app.root.querySelector("[data-option]:enabled") : null;
  if (app.focused) (app.focused.isConnected ? app.focused : successor ?? app.root).focus({ preventScroll: true });
}

function showPage(data, element) {
  const app = (globalThis.gostoreDebugger = new Debugger(null));
  app.root.classList.add("gd-page");
  element.replaceChildren(app.root);
  if (window.top === window) app.root.focus(); // in a frame, this would scroll the surrounding page
  app.loaded = app.load(data);
}
