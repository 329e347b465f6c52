// -- a large view of one Raft group: its leader, term, votes, election timers and committed entries

const ENTRIES_SHOWN = 6;

class Election {
  constructor(colorOf, onPick) {
    this.colorOf = colorOf;
    this.onPick = onPick;
    this.rows = new Map(); // node -> its elements
    this.choice = html("select", { "aria-label": "Consensus group" });
    this.choice.addEventListener("change", () => this.apply(this.panel, this.states));
    this.fact = html("b", {});
    this.note = html("p", { class: "gs-election-note" });
    this.list = html("ol", { class: "gs-election-nodes" });
    this.element = html("section", { class: "gs-election", "aria-label": "One consensus group" }, html("div", { class: "gs-election-head" }, this.choice, this.fact), this.list, this.note);
  }

  // Draw the selected group. `states` maps each node to its displayed state.
  apply(panel, states) {
    this.panel = panel;
    this.states = states;
    const rows = panel?.rows ?? [];
    const names = rows.map((row) => row.id);
    if ([...this.choice.options].map((option) => option.value).join() !== names.join()) {
      const before = this.choice.value;
      this.choice.replaceChildren(...names.map((name) => html("option", { value: name }, name)));
      this.choice.value = names.includes(before) ? before : names[0] ?? "";
    }
    const row = rows.find((one) => one.id === this.choice.value);
    if (!row || !this.element.offsetParent) return;
    say(this.fact, `term ${row.term} · ${row.leader ? `leader ${row.leader}` : row.word}`);
    const last = Math.max(row.last, ENTRIES_SHOWN);
    const shown = Array.from({ length: ENTRIES_SHOWN }, (_, i) => last - ENTRIES_SHOWN + 1 + i);
    const known = new Set(row.cells.map((cell) => cell.id));
    for (const [id, one] of this.rows) {
      if (known.has(id)) continue;
      one.element.remove();
      this.rows.delete(id);
    }
    row.cells.forEach((cell, place) => {
      const one = this.rows.get(cell.id) ?? this.addRow(cell.id);
      if (this.list.children[place] !== one.element) this.list.insertBefore(one.element, this.list.children[place] ?? null);
      this.drawRow(one, cell, row, shown);
    });
    say(this.note, ELECTION_NOTES[row.note]);
  }

  addRow(id) {
    const timer = svg("circle", { class: "gs-timer", r: 20, cx: 24, cy: 24, pathLength: 100 });
    const name = svg("text", { x: 24, y: 25, "text-anchor": "middle", "dominant-baseline": "middle" }, id);
    const disc = svg("svg", { viewBox: "0 0 48 48", "aria-hidden": "true" }, svg("circle", { class: "gs-timer-rim", r: 20, cx: 24, cy: 24 }), timer, name);
    const [role, vote, log] = [html("span", { class: "gs-role" }), html("span", { class: "gs-vote" }), html("span", { class: "gs-log" })];
    const element = html("li", { "data-replica": id }, disc, role, vote, log);
    element.addEventListener("click", () => this.onPick(id));
    const one = { element, timer, role, vote, log };
    this.rows.set(id, one);
    return one;
  }

  drawRow(one, cell, row, shown) {
    const state = this.states.get(cell.id);
    const silent = UNRESPONSIVE.includes(state);
    put(one.element, { "data-look": silent ? "gone" : cell.look, title: cell.title });
    one.element.style.setProperty("--c", this.colorOf(cell.id));
    say(one.role, silent ? state : cell.role);
    say(one.vote, cell.vote ? `voted for ${cell.vote === cell.id ? "itself" : cell.vote}` : "");
    const timer = silent ? null : cell.timer;
    const text = JSON.stringify(timer);
    if (text !== one.timerText) {
      one.timerText = text;
      one.timer.getAnimations().forEach((animation) => animation.cancel());
      const part = timer ? Math.min(100, (100 * timer[0]) / timer[1]) : 0;
      put(one.timer, { "stroke-dasharray": `${part.toFixed(1)} 100` });
      if (timer) one.timer.animate([{ strokeDasharray: `${part} 100` }, { strokeDasharray: "0 100" }], { duration: 1000 * timer[0], fill: "forwards" });
    }
    rebuild(one.log, [shown, cell.last, row.committed], () => shown.toReversed().map((index) => {
      const look = cell.last === null || index > cell.last ? "missing" : index > row.committed ? "open" : "committed";
      return html("i", { "data-entry": look, title: `entry ${index}: ${look}` }, look === "missing" ? "" : String(index));
    }));
  }
}
