// -- the stage's nodes: discs, names and states

import { drawLegend, placeLabels } from "../modules/graph_labels.js";

// Return a colour of the kernel's palette as the page's theme has it.
const themed = (color) => THEMED[color] ?? color;

// Return a node's position on the circle, as a fraction of a clockwise turn from the top.
const turnOf = ({ data }) => (Math.atan2(data.x, -data.y) / (2 * Math.PI) + 1) % 1;

extend(
  Stage,
  class {
    addNode(data) {
      const parts = {
        halo: svg("circle", { class: "gs-halo" }),
        weave: svg("circle", { class: "gs-weave" }),
        crown: svg("circle", { class: "gs-crown" }),
        disc: svg("circle", { class: "gs-disc" }),
        name: svg("text", { class: "gs-name", "text-anchor": "middle" }),
        state: svg("text", { class: "gs-state", "text-anchor": "middle" }),
        rank: svg("g", { class: "gs-rank" }, svg("path", { class: "gs-badge", d: `M0 0${OUTLINES.badge}` }), svg("text", { class: "gs-letter", "text-anchor": "middle", dy: "0.36em" })),
      };
      const order = [parts.halo, parts.crown, parts.disc, parts.weave, parts.name, parts.state, parts.rank];
      parts.group = svg("g", { class: "gs-node", role: "button", "data-node": data.id }, ...order);
      const node = { data, parts, x: 0, y: 0, r: 20 };
      this.nodes.set(data.id, node);
      this.layers.nodes.append(parts.group);
      parts.group.addEventListener("click", (event) => event.detail > 1 || this.onSelect(this.selected === data.id ? null : data.id));
      parts.group.addEventListener("pointerenter", () => this.hover(data.id));
      parts.group.addEventListener("pointerleave", () => this.hover(null));
      parts.group.addEventListener("focus", () => this.hover(data.id));
      parts.group.addEventListener("blur", () => this.hover(null));
      parts.group.addEventListener("keydown", (event) => this.key(event, data.id));
    }

    key(event, id) {
      const ids = [...this.nodes.keys()];
      const step = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 }[event.key];
      if (step) {
        this.focusId = ids[(ids.indexOf(id) + step + ids.length) % ids.length];
        this.roving();
        this.nodes.get(this.focusId).parts.group.focus();
      } else if (event.key === "Enter" || event.key === " ") this.onSelect(this.selected === id ? null : id);
      else if (event.key === "Escape") this.onSelect(null);
      else return;
      event.preventDefault();
    }

    // Roving tabindex: only one node is in the page's tab order, and the arrow keys move to the others.
    roving() {
      if (!this.nodes.has(this.focusId)) this.focusId = this.nodes.keys().next().value;
      for (const [id, node] of this.nodes) put(node.parts.group, { tabindex: id === this.focusId ? 0 : -1 });
    }

    focusNode() {
      this.nodes.get(this.selected ?? this.focusId)?.parts.group.focus({ preventScroll: true });
    }

    drawNode(node) {
      const { data, parts, x, y, r } = node;
      const id = data.id;
      put(parts.group, {
        transform: `translate(${px(x)} ${px(y)})`,
        "data-look": data.change === "gone" ? "gone" : data.look,
        "data-change": (data.r < 1 ? null : data.change) ?? "",
        // Visible text must be the accessible name, so that speech input can refer to it.
        "aria-description": [data.label, data.state, data.master ? "master" : ""].filter(Boolean).join(", "),
        "aria-pressed": this.selected === id,
      });
      parts.group.style.setProperty("--c", themed(data.color));
      parts.group.classList.toggle("gs-selected", this.selected === id);
      parts.group.classList.toggle("gs-small", r < 14 * this.zoom);
      const k = this.zoom;
      put(parts.disc, { r: px(r) });
      parts.group.classList.toggle("gs-woven", data.texture > 0);
      put(parts.weave, { r: px(r), stroke: data.texture ? `url(#${this.id}-${data.texture})` : "none" });
      put(parts.halo, { r: px(r + (data.change ? 6 : 9) * k) });
      put(parts.crown, { r: px(r + 5 * k), visibility: data.master ? "inherit" : "hidden" });
      if (this.mode !== "graph") {
        say(parts.name, data.label);
        say(parts.state, data.state);
        this.placeLabel(node);
        put(parts.group, { "aria-label": parts.name.getAttribute("visibility") === "hidden" ? data.label : "" });
      }
      const asked = this.asked?.includes(id) ?? false;
      // A holder keeps its place in the preference list when a node before it is down or lacks its copy.
      const rank = asked ? (this.asked === this.tokens?.owners ? this.tokens.ranks : this.asked).indexOf(id) : -1;
      parts.group.classList.toggle("gs-asked", asked);
      put(parts.rank, { transform: `translate(${px(Math.max(r * 0.8, 15))} ${px(-Math.max(r * 0.8, 15))})`, visibility: rank >= 0 ? "inherit" : "hidden" });
      put(parts.rank.firstChild, { transform: `scale(${k})` });
      say(parts.rank.lastChild, String(rank + 1));
    }

    // Put the nodes on one circle, in their order and as near to their own angles as their discs allow.
    spreadNodes() {
      const nodes = [...this.nodes.values()].sort((a, b) => turnOf(a) - turnOf(b));
      const turns = nodes.map(turnOf);
      const gap = (this.disc + this.zoom) / (Math.PI * this.reach);
      for (let step = 0; step < nodes.length ** 3; step++) {
        const [i, next] = [step % nodes.length, (step + 1) % nodes.length];
        const overlap = Math.max(gap - (turns[next] + (next ? 0 : 1) - turns[i]), 0);
        turns[i] -= overlap / 2;
        turns[next] += overlap / 2;
      }
      nodes.forEach((node, i) => ([node.x, node.y] = at(this.cx, this.cy, this.reach, turns[i])));
    }

    // Return whether a name of this many letters fits into a disc of radius r.
    fits(letters, r) {
      const [letter, rim] = this.tight ? [6.4, 1] : [7.2, 5];
      return letters * letter * this.zoom < 2 * r - rim * this.zoom;
    }

    // Return how many letters fit along the radius, from a disc inwards to where neighbouring names would overlap.
    lettersInside() {
      const k = this.zoom;
      const room = this.reach - this.disc - 5 * k - (11 * k * this.nodes.size) / (2 * Math.PI);
      return Math.max(3, Math.floor(room / (6.6 * k)));
    }

    // Return the node's label, with its state if both fit. A partitioned node needs no state text, as a boundary marks
    // it.
    named({ label, state, look }, fits) {
      const whole = `${label} ${state}`;
      if (!["ok", "cut"].includes(look) && fits(whole)) return whole;
      if (fits(label)) return label;
      let length = label.length - 1;
      while (length > 1 && !fits(`${label.slice(0, length)}…`)) length--;
      return `${label.slice(0, length)}…`;
    }

    // Place a name along the radius, from its disc towards the centre.
    placeSpoke({ data, parts, r }) {
      const k = this.zoom;
      const right = data.x >= 0;
      const angle = (Math.atan2(data.y, data.x) * 180) / Math.PI + (right ? 0 : 180);
      say(parts.name, this.named(data, (words) => words.length <= this.letters));
      const wanted = this.hovered === data.id || this.selected === data.id || data.look !== "ok";
      const visibility = this.gap < 12 * k && !wanted ? "hidden" : "inherit";
      put(parts.name, { x: px((right ? -1 : 1) * (r + 5 * k)), y: 4 * k, "text-anchor": right ? "end" : "start", transform: `rotate(${px(angle)})`, visibility });
      put(parts.state, { visibility: "hidden" });
      parts.name.classList.add("gs-outside");
    }

    // Place a name inside its disc if it fits, otherwise next to it.
    placeLabel(node) {
      if (this.columns) return this.placeInColumn(node);
      if (this.spokes) return this.placeSpoke(node);
      const { data, parts, r } = node;
      const k = this.zoom;
      const inside = this.fits(data.label.length, r);
      const two = inside && r >= 23 * k && data.state.length * 5.7 * k < 2 * r - k;
      const calm = data.look === "ok";
      let name = { x: 0, y: two ? 0 : 4 * k, "text-anchor": "middle" };
      if (!inside) name.y = -r - 5 * k;
      const wanted = this.hovered === data.id || this.selected === data.id;
      const crowded = !inside && r < 9 * k;
      put(parts.name, { ...name, transform: "", visibility: crowded && calm && !wanted ? "hidden" : "inherit" });
      parts.name.classList.toggle("gs-outside", !inside);
      node.two = two;
      if (!two) return; // see drawStates
      put(parts.state, { x: 0, y: 14 * k, "text-anchor": "middle", visibility: "inherit" });
      parts.state.classList.remove("gs-outside");
    }

    // Draw the states that do not fit into their discs, towards the centre. Neighbours in the same state share one
    // label.
    drawStates() {
      if (this.mode === "graph") return placeLabels([...this.nodes.values()], this);
      if (this.spokes || this.columns) return;
      if (this.tree) return this.nodes.forEach((node) => node.two || put(node.parts.state, { visibility: "hidden" }));
      const k = this.zoom;
      const nodes = [...this.nodes.values()].sort((a, b) => turnOf(a) - turnOf(b));
      const same = (a, b) => !this.discShare && a.data.state === b.data.state && !a.two && !b.two;
      const runs = [];
      nodes.forEach((node, i) => {
        if (node.two) return;
        put(node.parts.state, { visibility: "hidden" });
        if (node.data.look === "ok") return;
        if (i && runs.length && same(nodes[i - 1], node)) runs[runs.length - 1].push(node);
        else runs.push([node]);
      });
      // The circle wraps around, so the first and last runs may be one.
      if (runs.length > 1 && runs[0][0] === nodes[0] && same(nodes[0], nodes[nodes.length - 1])) runs[0].unshift(...runs.pop());
      const taken = [];
      for (const run of runs.sort((a, b) => b.length - a.length)) {
        const node = run[Math.floor(run.length / 2)];
        const [width, height] = [(5.9 * node.data.state.length + 4) * k, 14 * k];
        const between = run.length % 2 ? 0 : 0.5 / nodes.length;
        const place = { x: node.x - this.cx, y: node.y - this.cy };
        const [ux, uy] = at(0, 0, 1, turnOf({ data: place }) - between);
        let far = Math.hypot(place.x, place.y) - node.r - 8 * k - (Math.abs(ux) * width + Math.abs(uy) * height) / 2;
        if (node.data.look === "cut" && this.walls.length) far = this.data ? Math.max(far - 3 * k, 1) : this.behind; // beside or on the partition's boundary
        const box = () => [this.cx + ux * far, this.cy + uy * far];
        const widest = (6.6 * node.data.state.length + 4) * k; // with wide letters, as in "down"
        const meets = ([x, y]) => taken.some(([a, b, w]) => Math.abs(x - a) < (widest + w) / 2 && Math.abs(y - b) < height);
        while (far > 0 && meets(box())) far -= height / 2;
        const [x, y] = box();
        if (far <= 0) continue;
        taken.push([x, y, widest]);
        put(node.parts.state, { x: px(x - node.x), y: px(y - node.y + 4 * k), "text-anchor": "middle", visibility: "inherit" });
        node.parts.state.classList.add("gs-outside");
      }
    }

    place(id) {
      return this.nodes.get(id) ?? (id === CLIENT ? this.client : undefined);
    }
  },
);

// Return patterns in the background colour, which are drawn over a colour to distinguish nodes that share it.
function textures(id) {
  return svg("defs", {}, ...TEXTURES.map((d, i) => svg("pattern", { id: `${id}-${i + 1}`, width: 8, height: 8, patternUnits: "userSpaceOnUse" }, svg("path", { d, class: "gs-thread-of-texture" }))));
}
