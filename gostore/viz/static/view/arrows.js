// -- the stage during a walkthrough: the messages of the current step as arrows, and the nodes' roles

const ARROW_ASIDE = 0.07; // bend of an arrow, which separates a request from its reply
const HEADINGS = 56; // width of the headings of a rumour's rows, in pixels
const LOST_AT = 0.62; // how far a lost message gets

extend(
  Stage,
  class {
    // Show the steps of a walkthrough up to `index`. With null, return to the live messages.
    walk(walkthrough, index) {
      this.walking = walkthrough && { walkthrough, index };
      this.clear();
      if (this.tree !== walkthrough?.places) this.layout();
      this.drawWalk(true);
    }

    // Move the nodes into the rows of a rumour's tree, one row for each hop.
    placeTree() {
      const k = this.zoom;
      const rows = this.walking.walkthrough.rows.length;
      const ys = Object.values(this.tree).map(([, y]) => y);
      const widest = Math.max(...ys.map((y) => ys.filter((other) => other === y).length));
      const width = Math.min(this.width - (HEADINGS + 8) * k, 130 * k * widest);
      const r = Math.max(5, Math.min(24 * k, (0.44 * width) / widest, (0.3 * this.height) / rows));
      [this.spokes, this.columns, this.tight] = [false, false, r < 20 * k];
      this.treeY = (y) => this.height / 2 + y * (this.height / 2 - r - 14 * k);
      for (const [id, node] of this.nodes) {
        const [x, y] = this.tree[id] ?? [1, -1]; // a node that has joined since
        Object.assign(node, { x: (this.width + HEADINGS * k) / 2 + x * (width / 2 - r - 4 * k), y: this.treeY(y), r });
      }
      this.front.classList.toggle("gs-tight", this.tight);
    }

    drawWalk(animated = false) {
      const { arrows, roles } = this.layers;
      arrows.replaceChildren();
      roles.replaceChildren();
      const steps = this.walking?.walkthrough.steps.slice(0, this.walking.index + 1) ?? [];
      const now = steps[0]?.table ? undefined : steps[steps.length - 1]; // see drawData
      const rumour = this.walking?.walkthrough.kind === "rumour";
      const involved = new Set(rumour ? steps.map((step) => step.informed) : now && [...Object.keys(now.roles), ...now.arrows.flatMap(([a, b]) => [a, b])]);
      for (const [id, node] of this.nodes) {
        if (now) put(node.parts.group, { "data-walk": !involved.has(id) ? "idle" : rumour ? "informed" : "active" });
        else node.parts.group.removeAttribute("data-walk");
      }
      put(this.element, { "data-tree": Boolean(this.tree) });
      if (!now || !this.width) return;
      const headings = (this.tree && this.walking.walkthrough.rows) || [];
      headings.forEach((words, i) => roles.append(svg("text", { class: "gs-hop", x: 8 * this.zoom, y: px(this.treeY(headings.length > 1 ? (2 * i) / (headings.length - 1) - 1 : 0) + 4) }, words)));
      if (!rumour) put(this.layers.client, { visibility: "visible" });
      for (const step of rumour ? steps : [now]) for (const arrow of step.arrows) this.drawArrow(arrow, animated && step === now, step === now);
      for (const [id, role] of Object.entries(now.roles)) this.drawRole(this.nodes.get(id), role);
    }

    drawArrow([from, to, kind], animated, current) {
      const inGraph = this.fixed.find((edge) => edge.is_news && edge.a === from && edge.b === to);
      const curve = this.curve(from, to, kind === "rumour" ? (inGraph?.aside ?? 0) : ARROW_ASIDE);
      if (!curve) return;
      const k = this.zoom;
      const end = kind === "lost" ? LOST_AT : 1;
      const [x, y] = point(curve, end);
      const [cx, cy] = [0, 1].map((i) => curve[i] + end * (curve[i + 2] - curve[i])); // control point of this part
      const d = `M${px(curve[0])} ${px(curve[1])}Q${px(cx)} ${px(cy)} ${px(x)} ${px(y)}`;
      const angle = (Math.atan2(y - cy, x - cx) * 180) / Math.PI;
      const tip = svg("path", { class: "gs-arrow-tip", d: kind === "lost" ? "M-6-6L6 6M-6 6L6-6" : "M1 0L-11-5.5L-8.5 0L-11 5.5Z", transform: `translate(${px(x)} ${px(y)}) rotate(${kind === "lost" ? 0 : px(angle)}) scale(${k})` });
      const group = svg("g", { class: "gs-arrow", "data-kind": kind, "data-from": from, "data-to": to, "data-current": current }, svg("path", { class: "gs-arrow-line", d, pathLength: 1 }), tip);
      group.style.setProperty("--c", kind === "lost" ? "var(--gs-drop)" : (this.nodes.get(from)?.data.color ?? "var(--gs-ink)"));
      if (animated) {
        const shape = kind === "copy" ? svg("rect", { x: -6 * k, y: -6 * k, width: 12 * k, height: 12 * k }) : svg("circle", { r: 6 * k });
        put(shape, { class: "gs-parcel", style: `offset-path: path("${d}")` });
        group.append(shape);
        group.classList.add("gs-moving");
      }
      this.layers.arrows.append(group);
    }

    // Label a node on the side that faces the ring, where no arrow ends.
    drawRole(node, role) {
      if (!node) return;
      const k = this.zoom;
      const [width, height] = [(6.6 * role.length + 14) * k, 17 * k];
      const y = node.y + (node.data.y > 0.05 ? 1 : -1) * (node.r + 6 * k + height / 2);
      const label = svg("g", { class: "gs-role", transform: `translate(${px(node.x)} ${px(y)})` }, svg("rect", { x: -width / 2, y: -height / 2, width, height, rx: height / 2 }), svg("text", { y: 4 * k, "text-anchor": "middle" }, role));
      this.layers.roles.append(label);
    }
  },
);
