// -- the stage's links: the traffic between pairs of nodes, and link faults

extend(
  Stage,
  class {
    // Whether `id` is the client outside the cluster. A protocol may also have a node with its name.
    isOutside(id) {
      return id === CLIENT && !this.nodes.has(id);
    }

    // In a small cluster, draw a line for every pair of nodes, even if it has no traffic.
    mesh() {
      if (this.mode !== "cluster" || this.nodes.size > MESH_MAX) return;
      const ids = [...this.nodes.keys()];
      ids.forEach((a, i) => ids.slice(i + 1).forEach((b) => this.link(a, b)));
    }

    link(a, b) {
      const key = pairKey(a, b);
      let link = this.links.get(key);
      if (!link) {
        link = { a, b, line: svg("path", { class: "gs-link" }), rates: Object.fromEntries(KINDS.map((kind) => [kind, 0])) };
        this.links.set(key, link);
        if (this.cut.has(key)) put(link.line, { "data-kind": "cut" });
        this.layers.links.append(link.line);
        put(link.line, { d: this.curveText(a, b) });
      }
      return link;
    }

    // Return a quadratic curve between two discs, bent towards the centre. On a large ring it bends more, to bundle the
    // links.
    curve(a, b, aside = 0) {
      const [from, to] = [this.place(a), this.place(b)];
      if (!from || !to) return null;
      if (a === b) {
        // A self-loop is drawn above its node, and `aside` is its index.
        const [near, top] = [0.6 * from.r, from.y - 0.8 * from.r];
        return [from.x - near, top, from.x, from.y - from.r * (4.5 + 2.5 * aside), from.x + near, top];
      }
      const bend = this.mode !== "cluster" || this.isOutside(a) || this.isOutside(b) || this.tree ? 0 : this.spokes ? 0.75 : 0.14;
      const mx = (from.x + to.x) / 2;
      const my = (from.y + to.y) / 2;
      const kx = mx + (this.cx - mx) * bend + (to.y - from.y) * aside;
      const ky = my + (this.cy - my) * bend - (to.x - from.x) * aside;
      const first = Math.hypot(kx - from.x, ky - from.y) || 1;
      const last = Math.hypot(to.x - kx, to.y - ky) || 1;
      return [
        from.x + ((kx - from.x) * from.r) / first,
        from.y + ((ky - from.y) * from.r) / first,
        kx,
        ky,
        to.x - ((to.x - kx) * to.r) / last,
        to.y - ((to.y - ky) * to.r) / last,
      ];
    }

    curveText(a, b) {
      const curve = this.width ? this.curve(a, b) : null;
      if (!curve) return "";
      const [x1, y1, kx, ky, x2, y2] = curve.map(px);
      return `M${x1} ${y1}Q${kx} ${ky} ${x2} ${y2}`;
    }

    drawLinks() {
      for (const [key, link] of this.links) {
        put(link.line, { d: this.curveText(link.a, link.b) });
        const kind = link.line.getAttribute("data-kind");
        if (this.cut.has(key) !== (kind === "cut")) put(link.line, { "data-kind": this.cut.has(key) ? "cut" : "idle" });
      }
    }

    // Decay the link rates with a half-life of one second. Called once per second.
    fade() {
      for (const [key, link] of this.links) {
        let total = 0;
        let busiest = null;
        for (const kind of KINDS) {
          const rate = (link.rates[kind] *= 0.5);
          total += rate;
          if (rate > 0.2 && (busiest === null || rate > link.rates[busiest])) busiest = kind;
        }
        if (busiest === null && (this.nodes.size > MESH_MAX || this.isOutside(link.a) || this.isOutside(link.b))) {
          link.line.remove();
          this.links.delete(key);
          continue;
        }
        const quiet = this.spokes ? 0.4 : this.nodes.size > MESH_MAX ? 0.6 : 1;
        // Quantize the width, so that the line is repainted only when its rate changes noticeably.
        const step = Math.min(Math.floor(Math.log2(1 + total) / 2), 5);
        put(link.line, { "data-kind": this.cut.has(key) ? "cut" : busiest || "idle", "stroke-width": busiest ? (quiet * (1 + 0.9 * step)).toFixed(1) : 1 });
      }
    }

    drawFixed() {
      const layer = this.layers.faults;
      layer.replaceChildren();
      for (const edge of this.fixed) {
        if (edge.look === "blocked" && this.walls.length) continue; // the partition's boundary already shows this
        if (edge.usual && ![edge.a, edge.b].includes(this.selected)) continue;
        const curve = this.curve(edge.a, edge.b, edge.aside ?? 0);
        if (!curve) continue;
        const [x1, y1, kx, ky, x2, y2] = curve;
        const line = svg("path", { class: `gs-${edge.look}`, d: `M${px(x1)} ${px(y1)}Q${px(kx)} ${px(ky)} ${px(x2)} ${px(y2)}` });
        line.append(svg("title", {}, `${edge.a} → ${edge.b}${edge.label ? `: ${edge.label}` : ""}`));
        layer.append(line);
        if (edge.look === "blocked") {
          // Draw the cross nearer to the receiver, so that a one-way block shows its direction and a two-way block
          // shows two crosses.
          const [x, y] = point(curve, 0.66);
          layer.append(svg("path", { class: "gs-cross", d: `M${px(x)} ${px(y)}${OUTLINES.cross}` }));
        }
        if (edge.look === "edge") this.drawEdge(layer, line, edge, curve);
      }
    }

    drawEdge(layer, line, edge, curve) {
      const [, , kx, ky, x2, y2] = curve;
      const k = this.zoom;
      const isGone = edge.change === "gone";
      put(line, { "stroke-width": (isGone ? 1.5 : edge.width) * k, ...(edge.dashed || isGone ? { "stroke-dasharray": `${5 * k} ${4 * k}` } : {}) });
      if (edge.on_ring) {
        const [from, to] = [this.place(edge.a), this.place(edge.b)];
        const turns = (turnOf(to) - turnOf(from) + 1) % 1 || Number(from === to);
        const [middle, end] = [0.5, 1].map((part) => at(this.cx, this.cy, this.reach, turnOf(from) + part * turns));
        const arc = `A${this.reach} ${this.reach} 0 0 1`;
        put(line, { d: `M${from.x} ${from.y}${arc} ${middle}${arc} ${end}` });
      }
      line.classList.toggle("gs-unrelated", ![null, edge.a, edge.b].includes(this.selected));
      line.classList.toggle("gs-news", Boolean(edge.is_news));
      // Colours, widths and dashes have their meanings already, so a change is underlaid.
      if (edge.change && (edge.on_ring || !isGone)) layer.prepend(svg("path", { class: "gs-marker", d: line.getAttribute("d"), "stroke-width": (edge.on_ring ? 24 : edge.width + 5) * k }));
      if (isGone && edge.on_ring) return line.remove();
      if (isGone) {
        const [x, y] = point(curve, 0.6);
        return layer.append(svg("path", { class: "gs-cross", d: `M0 0${OUTLINES.cross}`, transform: `translate(${px(x)} ${px(y)}) scale(${k})` }));
      }
      if (edge.color) line.style.stroke = themed(edge.color);
      if (edge.directed) {
        const length = Math.hypot(x2 - kx, y2 - ky) || 1;
        const [ux, uy] = [(k * (x2 - kx)) / length, (k * (y2 - ky)) / length];
        const tip = svg("path", {
          class: "gs-tip-of-edge",
          d: `M${px(x2)} ${px(y2)}L${px(x2 - 9 * ux - 4 * uy)} ${px(y2 - 9 * uy + 4 * ux)}L${px(x2 - 9 * ux + 4 * uy)} ${px(y2 - 9 * uy - 4 * ux)}Z`,
        });
        if (edge.color) tip.style.fill = themed(edge.color);
        layer.append(tip);
      }
      if (edge.label) {
        const [x, y] = point(curve, 0.5);
        layer.append(svg("text", { class: "gs-edge-label", x: px(x), y: px(y - 5), "text-anchor": "middle" }, edge.label));
      }
    }
  },
);
