// The Raft panel: one row per group. Rows are updated in place, so the layout stays fixed when a leader changes.
// The glossary term that a click on a replica explains. Keyboard users reach the same terms in the panel's header.
const CELL_WORDS = { learner: "learner", leaving: "changes", leader: "leader", snapshot: "snapshot" };
const CONSENSUS_WINDOW_PX = 1100; // in a lower window, the view would not fit with the rows

class Consensus {
  constructor(colorOf, onPick) {
    this.colorOf = colorOf;
    this.onPick = onPick;
    this.rows = new Map(); // group -> {item, lead, term, cells, ...}
    this.words = learn(html("span", { class: "gs-groups-words" }), "quiet");
    this.trouble = html("b", { class: "gs-groups-trouble" });
    this.note = html("p", { class: "gs-groups-note" });
    this.list = html("ol", { class: "gs-groups-list", tabindex: 0, "aria-label": "Consensus groups" });
    const key = (look, member, name, lag = "") => html("span", { class: "gs-replica", "data-look": look, "data-member": member }, html("i", { style: `width: ${look === "snapshot" ? 37 : 100}%` }), html("span", { class: "gs-replica-name" }, name), html("span", { class: "gs-lag" }, lag));
    const legend = html("div", { class: "gs-groups-legend" }, learn(html("span", {}, "term"), "term"), learn(html("span", {}, "committed"), "commit"), learn(html("span", {}, "copies of the log:"), "consensus"), learn(key("leader", "voter", "leads"), "leader"), learn(key("follower", "voter", "lacks", "\u22123"), "lag"), learn(key("snapshot", "voter", "snapshot", "37 %"), "snapshot"), learn(key("probe", "learner", "+learns"), "learner"), learn(key("follower", "leaving", "leaves"), "changes"));
    this.toggle = html("button", { class: "gs-button gs-groups-toggle" });
    this.toggle.addEventListener("click", () => {
      this.wanted = this.element.dataset.open !== "true";
      this.fit();
    });
    const head = html("div", { class: "gs-groups-head" }, learn(html("h3", {}, "Consensus"), "consensus"), this.words, this.trouble, this.note, legend, this.toggle);
    this.element = html("section", { class: "gs-consensus" }, head, this.list);
  }

  // Show the rows if the user has asked for them, and otherwise if the window is high enough.
  fit() {
    const open = this.wanted ?? window.innerHeight >= CONSENSUS_WINDOW_PX;
    put(this.element, { "data-open": open });
    put(this.toggle, { "aria-expanded": open });
    say(this.toggle, open ? "Hide groups" : "Show groups");
  }

  apply(panel) {
    say(this.words, panel?.words ?? "");
    say(this.trouble, panel?.trouble ?? "");
    put(this.trouble, { title: panel?.trouble ?? "" });
    say(this.note, panel?.note ?? "");
    const rows = panel?.rows ?? [];
    const known = new Set(rows.map((row) => row.id));
    for (const [id, row] of this.rows) {
      if (!known.has(id)) {
        row.item.remove();
        this.rows.delete(id);
      }
    }
    rows.forEach((data, place) => {
      const row = this.rows.get(data.id) ?? this.addRow(data.id);
      if (this.list.children[place] !== row.item) this.list.insertBefore(row.item, this.list.children[place] ?? null);
      this.drawRow(row, data);
    });
    this.mark(this.selected);
  }

  addRow(id) {
    const row = { cells: new Map(), lead: html("button", { class: "gs-lead", type: "button", tabindex: -1 }), term: html("span", { class: "gs-term" }), commit: html("span", { class: "gs-commit", "data-term": "commit" }) };
    row.replicas = html("span", { class: "gs-replicas" });
    row.item = html("li", { "data-group": id }, learn(html("span", { class: "gs-group-name" }, id), "leader", `group:${id}`), row.lead, row.term, row.commit, row.replicas);
    row.lead.addEventListener("click", () => row.data.leader && this.onPick(row.data.leader));
    this.rows.set(id, row);
    return row;
  }

  drawRow(row, data) {
    const before = row.data;
    row.data = data;
    put(row.item, { "data-look": data.look, title: data.title });
    say(row.lead, data.word);
    put(row.lead, { "aria-label": data.title });
    row.lead.style.setProperty("--c", this.colorOf(data.leader));
    if (before?.term !== data.term) {
      // Replace the element to restart its highlight animation. The first term that is seen is not highlighted.
      const term = html("span", { class: before ? "gs-term gs-news" : "gs-term", "data-term": "term" }, `term ${data.term}`);
      row.term.replaceWith(term);
      row.term = term;
    }
    say(row.commit, data.commit);
    const known = new Set(data.cells.map((cell) => cell.id));
    for (const [id, cell] of row.cells) {
      if (!known.has(id)) {
        cell.element.remove();
        row.cells.delete(id);
      }
    }
    data.cells.forEach((one, place) => {
      const cell = row.cells.get(one.id) ?? this.addCell(row, one.id);
      if (row.replicas.children[place] !== cell.element) row.replicas.insertBefore(cell.element, row.replicas.children[place] ?? null);
      this.drawCell(cell, one);
    });
  }

  addCell(row, id) {
    const cell = { name: html("span", { class: "gs-replica-name" }), fill: html("i", {}), text: html("span", { class: "gs-lag" }) };
    cell.element = html("span", { class: "gs-replica", "data-replica": id }, cell.fill, cell.name, cell.text);
    row.cells.set(id, cell);
    return cell;
  }

  drawCell(cell, data) {
    put(cell.element, { "data-term": CELL_WORDS[data.member] ?? CELL_WORDS[data.look] ?? "lag", "data-look": data.look, "data-member": data.member, title: data.title });
    cell.element.style.setProperty("--c", this.colorOf(data.id));
    say(cell.name, data.member === "learner" ? `+${data.id}` : data.id);
    cell.fill.style.width = `${(100 * data.fill).toFixed(1)}%`;
    say(cell.text, data.text);
    // A snapshot may be transferred and installed between two updates, so compare the counters.
    const installed = cell.installed !== undefined && data.installed > 0 && data.installed !== cell.installed;
    if (installed) {
      const fill = html("i", { class: "gs-installed" });
      fill.style.width = cell.fill.style.width;
      cell.fill.replaceWith(fill);
      cell.fill = fill;
      setTimeout(() => fill.classList.remove("gs-installed"), INSTALLED_MS);
    }
    cell.installed = data.installed;
  }

  // Highlight the groups that the selected node leads.
  mark(id) {
    this.selected = id;
    for (const row of this.rows.values()) row.item.classList.toggle("gs-mine", id != null && row.data.leader === id);
  }
}
