// -- the stage's token ring: key ownership, ranges that moved, and the boundaries of a partition

extend(
  Stage,
  class {
    drawRing() {
      this.drawBand(this.layers.ring, this.outer - this.band, this.outer, merge(this.ring.arcs, (arc) => arc[2]), true);
      this.layers.tokens.replaceChildren(...(this.bare ? [] : tokenMarks(this, this.ring.tokens ?? [])));
      this.drawMoved();
      this.drawHeld();
      this.drawChunks();
    }

    setData(data, isPlain) {
      const isFirst = !this.data;
      this.data = data;
      const isLettered = !this.ring.tokens?.length && Boolean(data.path) && data.path === this.tokens?.name;
      put(this.element, { "data-lettered": isLettered, "data-plain": isPlain, "data-slivers": !this.ring.tokens?.length });
      put(this.element, { "data-large": Boolean(this.ring.tokens?.length || (this.tokens?.walk && !isLettered)) || this.nodes.size > COMPACT_MAX });
      if (isFirst) this.layout();
      else this.drawData();
    }

    drawData() {
      if (!this.data || !this.width) return;
      const { informed, total, alarm } = this.data;
      put(this.element, { "data-small": this.reach - this.disc < 84 * this.zoom });
      const isFull = this.bare || this.columns;
      const data = isFull ? {} : this.ring.tokens?.length ? { ...this.data, dots: this.chunks.length ? [] : this.data.dots } : this.data;
      const nodes = [...this.nodes.values()].map((node) => [node.x, node.y, node.data.state]);
      for (const [id, node] of this.nodes) put(node.parts.group, { "data-informed": informed?.includes(id) ?? "" });
      rebuild(this.totals, [total, alarm, isFull], () => totals(data));
      const before = this.layers.data.firstChild;
      rebuild(this.layers.data, [data, nodes], () => dataMarks(this, data));
      if (before !== this.layers.data.firstChild) separateLabels(this.element);
      this.drawChunks();
    }

    drawChunks() {
      const chunks = this.data?.chunks ?? this.chunks; // a replay has its own
      rebuild(this.layers.chunks, [chunks, this.cx, this.cy, this.outer], () => chunkMarks(this, chunks));
    }

    drawBand(layer, inner, outer, pieces, named) {
      const paths = new Map();
      for (const [start, width, owner] of pieces) {
        const gap = Math.min(0.9 / (2 * Math.PI * outer), width * 0.25);
        const path = arcPath(this.cx, this.cy, inner, outer, start + gap / 2, width - gap);
        paths.set(owner, (paths.get(owner) || "") + path);
      }
      const woven = [];
      for (const weft of layer.querySelectorAll(".gs-weft")) weft.remove();
      const old = new Map([...layer.children].map((path) => [path.dataset.owner, path]));
      for (const [owner, d] of paths) {
        const id = typeof owner === "number" ? this.ring.owners[owner] : owner;
        let path = old.get(id);
        if (!path) {
          path = svg("path", { "data-owner": id });
          layer.append(path);
        }
        old.delete(id);
        put(path, { d });
        const node = this.nodes.get(id)?.data;
        path.style.setProperty("--c", (this.mode === "cluster" && node?.look === "gone" ? "" : node?.color) || "var(--gs-gone)");
        if (named && node?.texture) woven.push(svg("path", { class: "gs-weft", d, style: `fill: url(#${this.id}-${node.texture})` }));
        if (named) path.classList.toggle("gs-dim", this.focused() !== null && this.focused() !== id);
      }
      for (const path of old.values()) path.remove();
      layer.append(...woven);
    }

    // Draw a boundary around each side of a partition that lacks the quorum: in from the ring, behind its nodes, and
    // out again.
    drawWalls() {
      const inner = this.behind;
      const outer = this.outer + 8 * this.zoom;
      rebuild(this.layers.walls, [this.walls, inner, this.cx, this.cy, outer], () =>
        this.walls.map(([start, width]) => {
          const [a, b] = [start, start + width];
          const [from, first, last, to] = [at(this.cx, this.cy, outer, a), at(this.cx, this.cy, inner, a), at(this.cx, this.cy, inner, b), at(this.cx, this.cy, outer, b)].map((spot) => spot.map(px).join(" "));
          return svg("path", { class: "gs-wall", d: `M${from}L${first}A${px(inner)} ${px(inner)} 0 ${width > 0.5 ? 1 : 0} 1 ${last}L${to}` });
        }),
      );
    }

    drawMoved() {
      this.layers.moved.classList.toggle("gs-joined", Boolean(this.ring.joined));
      const inner = this.data && !this.ring.tokens?.length ? this.outer - this.band - 4 : this.outer + 4; // chunks stand outside
      this.drawBand(this.layers.moved, inner, inner + 5, this.ring.joined?.ranges ?? this.moved, false);
    }

    focused() {
      return this.hovered ?? this.selected;
    }

    // Draw, inside the ring, the ranges that the hovered or selected node holds as a replica.
    // A large ring would be striped noise, so it always highlights one node: by default the first that owns a range.
    drawHeld() {
      const isLarge = this.nodes.size > (this.data ? COMPACT_MAX : MESH_MAX) && this.ring.arcs.length > 0 && !this.discShare;
      const first = () => this.ring.owners[this.ring.arcs.reduce((least, arc) => Math.min(least, arc[2]), Infinity)];
      const id = this.focused() ?? (isLarge ? first() : null);
      const index = this.ring.owners.indexOf(id);
      const pieces = index < 0 ? [] : this.ring.arcs.filter((arc) => arc.indexOf(index, 3) > 0);
      this.drawBand(this.layers.held, this.outer - this.band - 8, this.outer - this.band - 4, merge(pieces, () => id), false);
      const owns = index >= 0 && this.ring.arcs.some((arc) => arc[2] === index);
      for (const path of this.layers.ring.children)
        path.classList.toggle("gs-dim", (owns || isLarge) && path.dataset.owner !== id);
      const share = this.ring.arcs.reduce((sum, arc) => sum + (arc[2] === index ? arc[1] : 0), 0);
      const ranges = isLarge && !this.bare ? `Ranges of ${id}: ${(100 * share).toFixed(1)} %` : "";
      const note = ranges || (this.ring.joined?.words ?? "");
      say(this.ringNote, note.replaceAll(" %", "\u00a0%")); // no line begins with a percent sign
    }

    hover(id) {
      if (this.hovered === id) return;
      this.hovered = id;
      this.asked = this.tokens?.owners || null;
      this.drawHeld();
      for (const node of this.nodes.values()) this.drawNode(node);
      if (id === null) this.tip.hidden = true;
      else {
        const node = this.nodes.get(id);
        const words = [node.data.tag?.text ?? node.data.label, node.data.state].filter(Boolean).join(" · ");
        this.showTip(node.x, node.y - node.r - 10, words);
      }
    }

    hoverRing(event) {
      if (!this.ring.arcs.length || event.target.closest(".gs-node")) return;
      const box = this.svg.getBoundingClientRect();
      const [x, y] = [event.clientX - box.left, event.clientY - box.top];
      const distance = Math.hypot(x - this.cx, y - this.cy);
      const inside = distance > this.outer - this.band - 3 && distance < this.outer + 3;
      const turn = (Math.atan2(x - this.cx, this.cy - y) / (2 * Math.PI) + 1) % 1;
      const arc = inside ? arcAt(this.ring.arcs, turn) : null;
      const owners = arc ? arc.slice(2).map((index) => this.ring.owners[index]) : this.tokens?.owners || null;
      if (String(owners) !== String(this.asked)) {
        this.asked = owners;
        for (const node of this.nodes.values()) this.drawNode(node);
      }
      if (!arc) {
        if (this.hovered === null) this.tip.hidden = true;
        return;
      }
      const token = Math.floor(turn * 65536).toString(16).padStart(4, "0");
      this.showTip(x, y - 12, `tokens near 0x${token}… → ${owners.join(", ")}`);
    }

    showTip(x, y, words) {
      say(this.tip, words);
      this.tip.hidden = false;
      const half = this.tip.offsetWidth / 2;
      this.tip.style.left = `${Math.max(half + 4, Math.min(x, this.width - half - 4))}px`;
      this.tip.style.top = `${Math.max(y, this.tip.offsetHeight + 4)}px`;
    }

    // Draw the key that was looked up: ticks on the ring, and its clockwise walk or else a dotted line to each replica.
    drawMark() {
      const layer = this.layers.mark;
      layer.replaceChildren();
      const walk = this.width && !this.bare && this.tokens?.walk;
      this.layers.clockwise.replaceChildren(...(walk ? walkMarks(this, walk) : []));
      this.asked = this.tokens?.owners || null;
      if (this.width && this.tokens && this.ring.arcs.length) {
        for (const { turn, owners, main } of this.tokens.ticks) {
          const [x1, y1] = at(this.cx, this.cy, this.outer - this.band - 5, turn);
          const [x2, y2] = at(this.cx, this.cy, this.outer + (main ? 8 : 4), turn);
          if (main && !walk) {
            for (const id of owners) {
              const node = this.nodes.get(id);
              if (node) layer.append(svg("path", { class: "gs-thread", d: `M${px(x1)} ${px(y1)}L${px(node.x)} ${px(node.y)}` }));
            }
          }
          layer.append(svg("path", { class: main ? "gs-tick" : "gs-minor-tick", d: `M${px(x1)} ${px(y1)}L${px(x2)} ${px(y2)}` }));
        }
      }
      for (const node of this.nodes.values()) this.drawNode(node);
    }
  },
);
