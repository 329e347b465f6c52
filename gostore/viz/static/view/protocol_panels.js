// -- a protocol's panels and controls: invariants, logs, the selected message or node's timers, requests, the debugger

import { FigureDeck, elementCard } from "../modules/figure_deck.js";

const CELL = 50; // minimum width of a log's cell, in pixels
const CELL_LETTERS_MAX = 18; // a longer entry of a log takes several lines
const OUTCOMES = { holds: "✓", violated: "✗", inconclusive: "?" };

class ProtocolPanels {
  constructor(view) {
    this.view = view;
    this.motion = { timers: {}, flights: [] };
    this.invariants = html("section", { class: "gs-invariants", "aria-label": "Invariants", hidden: "" });
    this.logs = html("section", { class: "gs-logs", "aria-label": "Logs", tabindex: 0, hidden: "" });
    this.buildMessage();
    this.timers = html("div", { class: "gs-timer-list" });
    view.detail.body.prepend(this.timers);
    this.figures = new FigureDeck(view.recorded, () => view.stage.zoom);
    this.sections = [this.invariants, this.logs, this.figures.element, this.message];
    this.buildTools();
    const close = html("button", { class: "gs-button gs-close-debugger" }, "Back to the live view");
    close.addEventListener("click", () => this.dialog.close());
    this.debugger = html("div", { class: "gs-debugger-body" });
    this.dialog = html("dialog", { class: "gs-debugger", "aria-label": "Debugger" }, close, this.debugger);
    this.dialog.addEventListener("close", () => this.closeDebugger());
    // A debugger without a kernel is in a frame, and reports its cursor and the key Escape by messages.
    this.onFrameMessage = ({ source, data }) => {
      if (source !== this.debugger.firstChild?.contentWindow) return;
      if (data.escape) this.dialog.close();
      else this.frameStep = data.step;
    };
    new ResizeObserver(() => this.drawLogs()).observe(this.logs);
  }

  buildMessage() {
    this.heading = html("h3", {});
    this.content = html("code", {});
    this.arrival = html("span", {});
    this.drop = html("button", { class: "gs-button gs-drop", title: "Drop this message" }, "Drop");
    this.drop.addEventListener("click", () => this.view.request("dropping…", { type: "drop", id: this.view.stage.selectedFlight }));
    const close = html("button", { class: "gs-button gs-close", "aria-label": "Close the message" }, "×");
    close.addEventListener("click", () => this.selectMessage(null));
    this.message = html("section", { class: "gs-message", hidden: "" }, html("div", { class: "gs-row" }, this.heading, close), this.content, html("div", { class: "gs-row" }, this.arrival, this.drop));
  }

  buildTools() {
    const { view } = this;
    this.kinds = html("datalist", { id: `${view.stage.id}-requests` });
    this.input = html("input", { type: "text", maxlength: 1024, list: this.kinds.id, "aria-label": "A request", spellcheck: "false", autocomplete: "off" });
    this.send = html("button", { class: "gs-button gs-send", type: "submit", title: "Send this request to the selected node" });
    const debug = html("button", { class: "gs-button gs-debug", type: "button", title: "Open the debugger at this moment" }, "Debugger");
    debug.addEventListener("click", () => view.request("opening the debugger…", { type: "debug", time_s: view.bar.t }));
    this.tools = html("form", { class: "gs-request", hidden: "" }, this.input, this.kinds, this.send, debug);
    this.tools.addEventListener("submit", (event) => {
      event.preventDefault();
      view.request("waiting for the reply…", { type: "request", node: this.receiver(), text: this.input.value });
    });
  }

  // Return the node that gets a request: the selected one, or else the first that runs.
  receiver() {
    const { nodes } = this.view.picture;
    return this.view.selected ?? (nodes.find((node) => node.look !== "gone") ?? nodes[0])?.id;
  }

  // Whether the controls may change the cluster: it runs, and the view shows the present.
  isLive() {
    return this.view.bar.t === null && this.view.picture.status !== "stopped";
  }

  apply(picture) {
    this.tools.hidden = !picture.request_kinds;
    const kinds = picture.request_kinds ?? [];
    if (this.kinds.children.length !== kinds.length) this.kinds.replaceChildren(...kinds.map((kind) => html("option", { value: kind })));
    put(this.input, { placeholder: kinds.join(", ") || "request" });
    this.drawSend();
    if (!picture.motion) return;
    this.drawInvariants(picture.invariants);
    this.tables = picture.logs;
    this.logs.hidden = !picture.logs.length;
    this.drawLogs();
    this.drawControls();
  }

  // In a demonstration, the logs, the chart and the message diagram take turns with the other figures.
  drawFigures(picture) {
    const { figure: diagram, state } = this.view;
    if (!("chapter" in picture)) return this.figures.apply(picture, [], []);
    for (const element of [this.logs, state.chart]) if (element.parentElement !== this.figures.body) element.remove();
    diagram?.show(picture.motion.time_s);
    const logs = picture.logs.slice(0, 1).map(({ name }) => elementCard(name, this.logs, () => this.drawLogs()));
    const chart = picture.chart && elementCard(picture.chart.name, state.chart);
    this.figures.apply(picture, logs, [chart, diagram].filter(Boolean));
  }

  selectNode() {
    if (this.view.picture.motion) this.selectMessage(null);
    else this.drawSend();
  }

  // Open a message in flight, and pause the simulation so that it stays in flight.
  selectMessage(id) {
    const { view } = this;
    view.stage.selectedFlight = id;
    if (id !== null && view.picture.clock?.playing && this.isLive()) view.model.send({ type: "clock", do: "pause" });
    view.stage.drawMotion();
    this.drawControls();
  }

  setMotion(motion) {
    this.motion = motion;
    this.drawControls();
  }

  drawSend() {
    say(this.send, `Send to ${clip(this.receiver() ?? "", 12)}`);
    this.send.disabled = !this.isLive();
  }

  drawControls() {
    const { view } = this;
    this.drawSend();
    const flight = this.motion.flights.find((one) => one.id === view.stage.selectedFlight);
    if (!flight && this.message.contains(document.activeElement)) view.clock.step.focus({ preventScroll: true });
    this.message.hidden = !flight;
    put(view.root, { "data-inspecting": flight ? "message" : view.selected === null ? "" : "node" });
    if (flight) {
      say(this.heading, `${flight.type}: ${flight.from || "client"} → ${flight.to}`);
      say(this.content, flight.content);
      say(this.arrival, flight.left_s === null ? "in flight" : `arrives in ${formatSeconds(flight.left_s)}`);
      this.drop.disabled = !flight.losable || !this.isLive();
    }
    this.drawTimers(this.motion.timers[view.selected] ?? []);
  }

  drawTimers(timers) {
    const { view } = this;
    const names = JSON.stringify([view.selected, timers.map(([name]) => name)]);
    if (names !== this.timerNames) {
      this.timerNames = names;
      this.timers.replaceChildren(...timers.map(([timer]) => {
        const expire = html("button", { class: "gs-button gs-expire", "data-timer": timer, title: "Make this timer expire now" }, "Expire");
        expire.addEventListener("click", () => view.request("expiring…", { type: "expire", node: view.selected, timer }));
        return html("div", { class: "gs-row" }, html("span", {}), expire);
      }));
    }
    timers.forEach(([name, left], i) => {
      const [text, expire] = this.timers.children[i].children;
      say(text, `timer ${name}: ${formatSeconds(left)}`);
      expire.hidden = !view.picture.clock;
      expire.disabled = !this.isLive();
    });
  }

  drawInvariants(invariants) {
    this.invariants.hidden = !invariants.length;
    rebuild(this.invariants, invariants, () => invariants.map(([name, outcome, detail]) => html("p", { class: "gs-invariant", "data-outcome": outcome }, html("i", { "aria-hidden": "true" }, OUTCOMES[outcome]), html("b", {}, name), ` ${outcome}${detail && `: ${detail}`}`)));
  }

  // Draw as many of the last positions as fit, and return whether these are all.
  drawLogs() {
    if (!this.tables || !this.logs.isConnected) return;
    const lengths = this.tables.flatMap(({ rows }) => rows.flatMap(([, cells]) => cells.map((cell) => (cell ? cell[0].length + cell[1].length : 0))));
    const unit = parseFloat(getComputedStyle(this.logs).fontSize) / 12;
    const cell = Math.max(CELL, 6.6 * Math.min(Math.max(0, ...lengths), CELL_LETTERS_MAX) + 14);
    const count = Math.max(3, Math.floor((this.logs.clientWidth - 50 * unit) / (cell * unit)));
    const text = JSON.stringify([this.tables, count]);
    const isWhole = this.tables.every(({ columns }) => columns.length <= count);
    if (text === this.logText) return isWhole;
    this.logText = text;
    this.logs.replaceChildren(...this.tables.map(({ name, note, columns, rows, conflicts }) => {
      const first = Math.max(0, columns.length - count);
      const grid = html("div", { class: "gs-log-grid", style: `--columns: ${Math.max(columns.length - first, 1)}` });
      grid.append(html("span", {}), ...(columns.length ? columns.slice(first) : [""]).map((position) => html("small", { "data-conflict": conflicts.includes(position) }, `${conflicts.includes(position) ? "≠ " : ""}${position}`)));
      for (const [node, cells] of rows) grid.append(html("span", {}, node), ...(cells.length ? cells.slice(first) : [null]).map(logCell));
      return html("div", { class: "gs-log-table", "data-log": name }, html("h3", {}, name, " ", html("small", {}, note)), grid);
    }));
    return isWhole;
  }

  // Show the debugger: a live widget if `place` names one, and otherwise a page without a kernel.
  openDebugger({ place, html: page }) {
    if (!this.view.root.isConnected) return;
    this.debugger.replaceChildren(place ? html("gostore-view", { "data-view": place }) : html("iframe", { srcdoc: page, title: "Debugger", sandbox: "allow-scripts allow-downloads" }));
    // The middle of a frame that is as tall as the notebook may be far from the screen.
    if (this.view.editor.isFramed) this.dialog.style.marginTop = `${this.view.root.getBoundingClientRect().top}px`;
    if (!this.dialog.open) this.dialog.showModal();
    this.frameStep = undefined;
    window.addEventListener("message", this.onFrameMessage);
  }

  // The view goes to the step at which the debugger was left.
  closeDebugger() {
    const step = parseInt(this.debugger.querySelector(".gd")?.dataset.step ?? this.frameStep);
    window.removeEventListener("message", this.onFrameMessage);
    this.debugger.replaceChildren();
    this.view.model.send({ type: "debugged", step: Number.isNaN(step) ? null : step });
  }
}

function logCell(cell) {
  if (!cell) return html("i", { class: "gs-cell", "data-entry": "none" });
  const [term, text, color, isFilled] = cell;
  const attributes = { class: "gs-cell", "data-entry": isFilled ? "filled" : "open", style: `--c: ${tone(color)}`, title: term ? `(${term}, ${text})` : text };
  return html("i", attributes, ...(term ? [html("b", {}, term)] : []), text === "None" && term ? "–" : text);
}
