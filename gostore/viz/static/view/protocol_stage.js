// -- a protocol's state on the stage: roles, labels, timers as shrinking arcs, and messages in flight

const LABELLED_MAX = 12; // with more nodes, only their colours show the state
const LINE = 14; // height of a label's line, in pixels
const LETTER = 6.4; // average width of a label's letter
const ARCS_MAX = 3;
const ARC_GAP = 4.5;
const FLIGHTS_NAMED_MAX = 10; // up to this many messages in flight show their type

extend(
  Stage,
  class {
    isLabelled() {
      return this.protocol && this.nodes.size <= LABELLED_MAX;
    }

    // Put the nodes on an ellipse that leaves room for labels above and below them. Return its half axes.
    makeRoomForLabels() {
      const [k, count] = [this.zoom, this.nodes.size];
      const ys = [...this.nodes.values()].map((node) => node.data.y);
      const [top, bottom] = [Math.min(...ys), Math.max(...ys)];
      this.tight = this.spokes = this.bare = this.columns = false;
      this.disc = (count <= 6 && this.height > 330 * k ? 29 : count <= 8 ? 25 : 20) * k;
      const rim = this.disc + 14 * k;
      const room = Math.floor((this.height - 2 * rim - (count > 2 ? 128 : 90) * k) / (2 * LINE * k));
      this.lines = Math.max(0, Math.min(Math.max(this.labelsMax ?? 0, 1), count <= 6 ? 6 : count <= 8 ? 2 : 1, Math.max(room, 1)));
      const margin = rim + this.lines * LINE * k + 4 * k;
      const reachY = Math.min((this.height - 2 * margin) / (bottom - top || 2), 0.42 * this.width);
      const reachX = Math.min(this.width / 2 - Math.min(80 * k, this.width / 6), 2.4 * reachY);
      this.cy -= (reachY * (top + bottom)) / 2;
      this.aspect = reachX / reachY;
      this.outer = reachY + margin;
      this.behind = Math.max(reachY - rim - 6 * k, 0.2 * reachY);
      return [reachX, reachY];
    }

    drawProtocolState(node) {
      const { data, parts, r } = node;
      const k = this.zoom;
      put(parts.group, { "data-role": data.role, "data-plain": data.plain });
      if (!parts.labels) {
        parts.timers = svg("g", { class: "gs-timers" });
        parts.labels = svg("g", { class: "gs-node-labels" });
        parts.requests = svg("text", { class: "gs-requests" });
        parts.group.append(parts.timers, parts.labels, parts.requests);
      }
      const word = data.look === "gone" || data.look === "paused" ? data.state : data.role;
      const fits = word.length * 6.1 * k < 2 * r + 3 * k && r >= 24 * k;
      const lines = (data.labels ?? []).slice(0, this.lines);
      if (word && !fits && this.lines) lines.unshift(["", word]);
      if (this.isLabelled()) {
        say(parts.state, word);
        put(parts.state, { x: 0, y: 13 * k, "text-anchor": "middle", visibility: word && fits ? "inherit" : "hidden" });
        parts.state.classList.remove("gs-outside");
        put(parts.name, { y: word && fits ? -1 * k : 4 * k });
        parts.name.classList.remove("gs-outside");
        say(parts.name, clip(data.label, Math.floor((2 * r + 6 * k) / (6.6 * k))));
        parts.name.classList.toggle("gs-long", data.label.length > 5);
      }
      this.drawLabels(node, lines.slice(0, this.lines));
      say(parts.requests, this.isLabelled() && data.requests.length ? `${clip(data.requests[0], 12)}…${data.requests.length > 1 ? ` ×${data.requests.length}` : ""}` : "");
      put(parts.requests, { y: px(data.y > 0.05 ? -r - 13 * k : r + 21 * k), "text-anchor": "middle" });
    }

    // Write [name, value] lines above a node in the upper half, and below one in the lower half.
    drawLabels(node, lines) {
      const { data, parts, r, x } = node;
      const k = this.zoom;
      const level = [...this.nodes.values()].filter((other) => other !== node && Math.abs(other.y - node.y) < (this.lines * LINE - 2) * k && other.data.y > 0.05 === data.y > 0.05);
      const width = Math.min(1.9 * x, 1.9 * (this.width - x), 250 * k, ...level.map((other) => Math.abs(other.x - x) - 8 * k));
      const letters = Math.max(Math.floor(width / (LETTER * k)), 6);
      const text = JSON.stringify([lines, letters, r, data.y]);
      if (text === node.labelText) return;
      const before = new Map(node.lines);
      [node.labelText, node.lines] = [text, lines];
      const first = data.y > 0.05 ? r + 24 * k : -r - 16 * k - (lines.length - 1) * LINE * k;
      parts.labels.replaceChildren(...lines.map(([name, value], i) => {
        const dense = name.length + value.length < letters ? value : value.replaceAll(", ", ",");
        const shortName = clip(name, Math.max(letters - dense.length - 1, Math.ceil(letters / 3)));
        const shown = svg("tspan", { class: "gs-value" }, clip(dense, letters - shortName.length - 1));
        const line = svg("text", { y: px(first + i * LINE * k), "text-anchor": "middle" }, svg("tspan", {}, name && `${shortName} `), shown, svg("title", {}, `${name} ${value}`));
        line.classList.toggle("gs-changed", before.has(name) && before.get(name) !== value);
        line.classList.toggle("gs-unset", ["None", "[]", "{}", "False"].includes(value));
        return line;
      }));
    }

    timerNames(id) {
      return (this.motion?.timers[id] ?? []).slice(0, ARCS_MAX).map(([name, left]) => `${name} in ${formatSeconds(left)}`);
    }

    setMotion(motion) {
      if (motion === this.motion) return;
      this.motion = motion;
      this.motionAt = performance.now();
      this.woken = new Set(); // nodes that have received a message since, which may have restarted their timers
      this.drawMotion();
    }

    drawMotion() {
      if (!this.motion || !this.width) return;
      for (const node of this.nodes.values()) this.drawTimers(node, 0);
      this.drawFlights();
    }

    // Let the timers of real processes run down between two reports.
    runTimers() {
      if (!this.motion || !this.width) return;
      const elapsed = (performance.now() - this.motionAt) / 1000;
      for (const [id, node] of this.nodes) if (!this.woken.has(id)) this.drawTimers(node, elapsed);
    }

    drawTimers({ data, parts, r }, elapsed) {
      if (!parts.timers) return;
      const timers = data.look === "gone" ? [] : (this.motion.timers[data.id] ?? []).slice(0, this.isLabelled() ? ARCS_MAX : 1);
      while (parts.timers.children.length > timers.length) parts.timers.lastChild.remove();
      timers.forEach(([name, left, full], i) => {
        const arc = parts.timers.children[i] ?? parts.timers.appendChild(svg("circle", { class: "gs-arc", pathLength: 100, transform: "rotate(-90)" }));
        const part = Math.max(0, Math.min(100, (100 * (left - elapsed)) / (full || 1)));
        put(arc, { r: px(r + (i + 1.1) * ARC_GAP * this.zoom), "stroke-dasharray": `${part.toFixed(1)} 100`, "data-timer": name });
      });
    }

    drawFlights() {
      const { flights } = this.motion;
      const known = new Set(flights.map((flight) => flight.id));
      for (const [id, element] of this.flights) {
        if (known.has(id)) continue;
        element.remove();
        this.flights.delete(id);
      }
      put(this.layers.flights, { "data-named": flights.length <= FLIGHTS_NAMED_MAX });
      const named = new Map(); // of the messages of one broadcast, only that on the longest link is named
      const earlier = new Map(); // link -> the messages on it that have been placed
      for (const flight of flights) {
        const from = flight.from || CLIENT;
        const curve = this.curve(from, flight.to);
        if (!curve) continue;
        if (!flight.from) put(this.layers.client, { visibility: "visible" });
        // Messages that travel together are drawn side by side.
        const others = earlier.get(`${from}\n${flight.to}`) ?? [];
        const lane = others.filter((other) => Math.abs(other.progress - flight.progress) < 0.15).length;
        earlier.set(`${from}\n${flight.to}`, [...others, flight]);
        const [x, y] = from === flight.to ? this.besideNode(flight.to, lane) : point(curve, 0.15 + 0.7 * flight.progress, (7 + 14 * lane) * this.zoom);
        const element = this.flights.get(flight.id) ?? this.addFlight(flight);
        const [ahead, behind] = [point(curve, 0.6), point(curve, 0.4)];
        element.style.transform = `translate(${px(x)}px, ${px(y)}px) scale(${this.zoom})`;
        element.style.setProperty("--c", flight.from ? tone(this.types.indexOf(flight.type)) : "var(--gs-ink)");
        put(element.firstChild, { transform: `rotate(${px((Math.atan2(ahead[1] - behind[1], ahead[0] - behind[0]) * 180) / Math.PI)})` });
        put(element, { "aria-pressed": flight.id === this.selectedFlight });
        const [key, length] = [`${from}\n${flight.type}`, Math.hypot(curve[4] - curve[0], curve[5] - curve[1])];
        if (!(named.get(key)?.length > length - 1)) named.set(key, { element, length });
      }
      const shown = new Set([...named.values()].map(({ element }) => element));
      for (const element of this.flights.values()) put(element, { "data-named": shown.has(element) });
    }

    besideNode(id, lane) {
      const { x, y, r, data } = this.nodes.get(id);
      return [x + (data.x > 0.1 ? 1 : -1) * (r + (16 + 14 * lane) * this.zoom), y];
    }

    addFlight({ id, type, from, to }) {
      const shape = svg("path", { d: "M13 0L3.5 6.6A7.5 7.5 0 1 1 3.5-6.6Z" });
      const element = svg("g", { class: "gs-flight", role: "button", tabindex: 0, "data-type": type, "aria-label": `${type} from ${from || "a client"} to ${to}` }, shape, svg("circle", { r: 14 }), svg("text", { y: -12, "text-anchor": "middle" }, clip(type, 16)));
      element.addEventListener("pointerdown", () => this.onMessage(id));
      element.addEventListener("keydown", (event) => event.key === "Enter" && this.onMessage(id));
      this.layers.flights.append(element);
      this.flights.set(id, element);
      return element;
    }
  },
);

function formatSeconds(seconds) {
  return seconds >= 0.1 ? `${seconds.toFixed(2)} s` : `${(1000 * seconds).toFixed(seconds < 0.001 ? 2 : 1)} ms`;
}
