// -- the stage: the main drawing area, with the ring, links, nodes and pulses

class Stage {
  constructor(root, onSelect) {
    this.root = root;
    this.onSelect = onSelect;
    this.outlines = OUTLINES;
    this.themed = SKETCH_COLORS;
    this.nodes = new Map(); // id -> {data, parts, x, y, r}
    this.links = new Map(); // pair -> {a, b, line, rates, seen}
    this.fixed = []; // edges of a graph, faults of a cluster
    this.pulses = [];
    this.sent = new Map(); // link, direction and kind -> start time of its last pulse
    this.spread = 0;
    this.ring = { owners: [], arcs: [] };
    this.moved = [];
    this.selected = null;
    this.hovered = null;
    this.asked = null;
    this.width = 0;
    this.height = 0;
    this.frame = 0;
    this.zoom = 1; // scale of all sizes; larger in the lecture layout
    this.walls = [];
    this.chunks = [];
    this.data = null; // what the table's open row draws on the ring
    this.discShare = null;
    this.cut = new Set(); // pairs of nodes whose link is blocked
    this.still = matchMedia("(prefers-reduced-motion: reduce)");

    this.layers = {};
    this.svg = svg("svg", { class: "gs-svg", role: "group" });
    this.id = `gs${Math.random().toString(36).slice(2)}`;
    this.svg.append(textures(this.id));
    // The canvas lies between two SVG layers, so that pulses never cover text.
    this.front = svg("svg", { class: "gs-svg gs-front", role: "presentation" });
    for (const name of ["ring", "moved", "held", "tokens", "chunks", "links", "faults", "walls", "mark", "client", "arrows", "clockwise", "data", "nodes", "roles"]) {
      this.layers[name] = svg("g", { class: `gs-${name}` });
      (["client", "arrows", "clockwise", "nodes", "data", "roles"].includes(name) ? this.front : this.svg).append(this.layers[name]);
    }
    this.canvas = html("canvas", { class: "gs-canvas", "aria-hidden": "true" });
    this.ringNote = html("div", { class: "gs-ring-note" });
    this.tip = html("div", { class: "gs-tip", role: "tooltip", hidden: "" });
    this.totals = html("div", { class: "gs-totals" });
    const services = html("div", { class: "gs-services" }, WORDS.services);
    this.element = html("div", { class: "gs-stage" }, this.svg, this.canvas, this.front, this.ringNote, services, this.totals, this.tip);
    this.leaders = svg("path", { class: "gs-leaders" }); // leader lines from nodes to their names outside the ring
    this.layers.walls.before(this.leaders);
    this.layers.client.append(
      svg("rect", { x: 12, y: 14, width: 74, height: 24, rx: 6 }),
      svg("text", { x: 49, y: 30, "text-anchor": "middle", style: "font-size: 11px" }, WORDS.clients),
    );
    this.layers.client.setAttribute("visibility", "hidden");
    this.svg.addEventListener("pointermove", (event) => this.hoverRing(event));
    this.svg.addEventListener("pointerleave", () => this.hover(null));
    this.svg.addEventListener("click", (event) => {
      if (!event.target.closest(".gs-node")) this.onSelect(null);
    });
  }

  // Recompute everything that depends on the size. Called when the stage is resized and when nodes join or leave.
  layout() {
    const box = this.element.getBoundingClientRect();
    if (!box.width) return; // the stage is hidden
    this.width = Math.max(box.width, 240);
    this.height = Math.max(box.height, this.data ? 200 : 240);
    for (const layer of [this.svg, this.front]) put(layer, { width: this.width, height: this.height, viewBox: `0 0 ${this.width} ${this.height}` });
    const ratio = window.devicePixelRatio || 1;
    this.canvas.width = this.width * ratio;
    this.canvas.height = this.height * ratio;
    this.canvas.style.width = `${this.width}px`;
    this.canvas.style.height = `${this.height}px`;
    this.pen = this.canvas.getContext("2d");
    this.pen.setTransform(ratio, 0, 0, ratio, 0, 0);
    this.readColors();

    const count = this.nodes.size;
    const cluster = this.mode === "cluster";
    const ringed = cluster || this.ring.arcs.length > 0;
    const k = this.zoom;
    this.band = BAND * k;
    this.cx = this.width / 2;
    this.cy = this.height / 2;
    this.svg.classList.toggle("gs-many", cluster && count > MESH_MAX);
    this.tight = this.spokes = this.bare = false;
    this.outer = Math.min(this.width, this.height) / 2 - (this.ring.tokens?.length ? 30 : 18) * k; // leave space outside for moved ranges and the tokens' names
    const side = Math.min(this.width, this.height);
    const hasStacks = this.data && !this.ring.tokens?.length;
    if (hasStacks) this.outer = side / 2 - dataMargin(side, k);
    let reach = ringed ? this.outer * (k > 1.5 ? 0.6 : 0.68) : this.outer - 18 * k;
    const discs = () => {
      this.gap = (2 * Math.PI * reach) / Math.max(count, 1);
      this.disc = Math.min(28 * k, this.gap * 0.38);
    };
    discs();
    const longest = Math.max(0, ...[...this.nodes.values()].map((node) => node.data.label.length));
    const room = this.outer - (side > 300 * k ? 16 : 12) * k;
    const disc = Math.min(Math.max((count > MESH_MAX ? 0.12 : 0.17) * this.outer, 13.5 * k), 28 * k, (Math.PI * room) / (count + Math.PI) - k);
    const isCompact = hasStacks && count <= COMPACT_MAX && longest * 6.4 * k < 2 * disc - k;
    put(this.element, { "data-compact": Boolean(isCompact) });
    if (isCompact) {
      this.band = (side > 300 * k ? 8 : 6) * k;
      this.disc = disc;
      reach = room - disc;
      this.tight = disc < 18 * k;
    } else if (this.discShare) {
      reach = (this.outer - this.band - STEM * k) / (1 + this.discShare);
      this.disc = this.discShare * reach;
      this.tight = !this.fits(longest, this.disc);
    } else if (ringed && count > MESH_MAX && !this.fits(longest, this.disc)) {
      // Move the nodes close to the ring, where larger discs fit, and use a smaller font.
      this.tight = true;
      reach = this.outer - this.band - 8 * k;
      this.disc = Math.min(18 * k, (Math.PI * reach) / (count + Math.PI) - 2.5 * k);
      reach -= this.disc;
      this.gap = (2 * Math.PI * reach) / count;
      if (!this.fits(longest, this.disc)) {
        // With this many nodes the ring is barely readable, so give its space to the nodes.
        const [outer, band] = [this.outer, this.band];
        this.outer = Math.min(this.width, this.height) / 2 - 10 * k;
        this.band = 0;
        this.disc = (Math.PI * this.outer) / (count + Math.PI) - 1.5 * k;
        reach = this.outer - this.disc;
        this.gap = (2 * Math.PI * reach) / count;
        this.bare = this.fits(longest, this.disc);
        // Names that still do not fit are drawn radially, towards the centre.
        this.spokes = !this.bare;
        if (this.spokes) [this.outer, this.band] = [outer, band];
      }
    }
    this.svg.classList.toggle("gs-bare", this.bare);
    this.columns = false;
    if (this.spokes) {
      const inRing = () => {
        this.disc = Math.min(12 * k, (2 * Math.PI * 0.34 * (this.outer - this.band - 20 * k)) / count);
        this.reach = reach = this.outer - this.band - this.disc - 8 * k;
        this.gap = (2 * Math.PI * reach) / count;
      };
      inRing();
      this.letters = this.lettersInside();
      const beside = this.letters < longest && this.besideColumns();
      if (beside) {
        [this.columns, this.spokes, this.outer] = [true, false, beside];
        inRing();
      }
    } else if (ringed && !isCompact && !this.tight && !this.discShare) this.disc = Math.min(this.disc, this.outer - this.band - reach - 9 * k);
    else if (!ringed && !this.discShare) this.disc = Math.max(6, Math.min(26 * k, (0.42 * this.outer) / Math.sqrt(count || 1)));
    // On a small textbook ring, the discs keep the size of their names, and make room for each other.
    const named = Math.max(3.2 * longest + 2, 11) * k;
    const spread = side / 2 - 34 * k - named;
    const isSpread = this.data && !hasStacks && this.disc < named && !this.bare && (named + k) * count < Math.PI * spread;
    if (isSpread) Object.assign(this, { outer: side / 2 - 22 * k, band: 6 * k, disc: named, tight: true, spokes: false, columns: false });
    if (isSpread) reach = spread;
    // Compute the radius at which a partition's boundary passes behind the nodes.
    const name = this.spokes ? Math.min(longest * 6.6 * k + 10 * k, reach * 0.6) : this.disc < 23 * k && !this.columns && !isCompact ? 18 * k : 0;
    this.front.classList.toggle("gs-tight", this.tight && !this.spokes && !this.columns);
    this.behind = Math.max(reach - this.disc - name - (isCompact ? 8 : 14) * k, 0.1 * this.outer);
    const isInColumns = [...this.nodes.values()].some((node) => node.data.room);
    // A force layout need not keep its aspect ratio, so it fills the available space.
    let [reachX, reachY] = this.stretch ? [this.width / 2 - 42 * k, this.height / 2 - (isInColumns ? 12 : 42) * k] : [reach, reach];
    this.reach = reach;
    // The clients' box is in the corner, or in the centre of the ring if the names are in columns.
    this.client = this.columns ? { x: this.cx, y: this.cy, r: 38 * k } : { x: 86 * k, y: 26 * k, r: 4 * k };
    const [left, top] = this.columns ? [this.cx - 49 * k, this.cy - 26 * k] : [0, 0];
    put(this.layers.client, { transform: `translate(${px(left)} ${px(top)}) scale(${k})` });
    for (const node of this.nodes.values()) {
      node.x = this.cx + node.data.x * reachX;
      node.y = this.cy + node.data.y * reachY;
      node.r = node.data.r ? Math.min(node.data.r * k, (node.data.room ?? Infinity) * reachY) : this.disc;
    }
    if (isSpread) this.spreadNodes();
    this.tree = this.walking?.walkthrough.places;
    if (this.tree) this.placeTree();
    put(this.leaders, { d: this.columns ? this.placeColumns() : "" });
    for (const node of this.nodes.values()) this.drawNode(node);
    this.drawStates();
    this.drawRing();
    this.drawWalls();
    this.drawFixed();
    this.drawLinks();
    this.drawMark();
    this.drawWalk();
    this.drawData();
    this.pulses.length = 0;
  }

  readColors() {
    // A canvas cannot use CSS variables, so resolve them through a temporary element.
    const probe = html("i", { hidden: "" });
    this.root.append(probe);
    const color = ([light, css]) => {
      probe.style.color = css;
      return [light, getComputedStyle(probe).color];
    };
    this.colors = Object.fromEntries(Object.entries(SKETCH_COLORS).map(color));
    probe.remove();
  }

  apply(picture) {
    this.mode = picture.mode;
    this.stretch = picture.stretch === true;
    const before = [...this.nodes.keys()].join("\n");
    const known = new Set(picture.nodes.map((node) => node.id));
    for (const [id, node] of this.nodes) {
      if (!known.has(id)) {
        node.parts.group.remove();
        this.nodes.delete(id);
      }
    }
    const hasDeaths = picture.nodes.some(({ id, look }) => (look === "gone") !== (this.nodes.get(id)?.data.look === "gone")); // or returns
    let moved = this.discShare !== (picture.disc ?? null);
    this.discShare = picture.disc ?? null;
    this.chunks = picture.chunks ?? [];
    for (const data of picture.nodes) {
      const node = this.nodes.get(data.id);
      if (node) {
        moved ||= node.data.x !== data.x || node.data.y !== data.y || node.data.r !== data.r;
        node.data = data;
      } else this.addNode(data);
    }
    for (const [key, link] of this.links) {
      if (!this.place(link.a) || !this.place(link.b)) {
        link.line.remove();
        this.links.delete(key);
      }
    }
    this.cut = new Set(picture.links.filter((edge) => edge.look === "blocked").map((edge) => pairKey(edge.a, edge.b)));
    const edges = JSON.stringify(picture.links);
    const same = edges === this.edges;
    this.edges = edges;
    this.fixed = picture.links;
    this.tokens = picture.mark;
    this.walls = picture.walls ?? [];
    if (moved || before !== [...this.nodes.keys()].join("\n") || !this.width) {
      this.mesh();
      if (this.element.isConnected) this.layout();
      this.drawMark();
    } else {
      this.drawMark(); // and the nodes
      this.drawStates();
      if (!same) {
        this.drawFixed();
        this.drawLinks();
      }
      this.drawWalls();
      if (hasDeaths) this.drawRing();
      this.drawChunks();
    }
    const kind = picture.mode === "cluster" ? "Ring" : "Graph";
    put(this.svg, { "aria-label": `${kind} of ${picture.nodes.length} nodes` });
    this.roving();
  }

  select(id) {
    this.selected = id;
    if (this.mode === "graph") this.drawFixed();
    this.drawHeld();
    for (const node of this.nodes.values()) this.drawNode(node);
  }

  setRing(ring, jump = false) {
    const moved = jump ? [] : movedRanges(this.ring, ring);
    if (jump) this.moved = [];
    const needsRoom = Boolean(ring.tokens?.length) !== Boolean(this.ring.tokens?.length);
    this.ring = ring;
    if (moved.length) {
      this.moved = moved;
      clearTimeout(this.movedTimer);
      this.movedTimer = setTimeout(() => {
        this.moved = [];
        this.drawMoved();
      }, MOVED_MS);
    }
    if (this.width && needsRoom) this.layout();
    else if (this.width) this.drawRing();
  }
}
