// -- node names in two columns next to the ring, for a classroom whose names are too long to fit inside the ring

const COLUMN_MIN = 60; // minimum width of a column in pixels; longer names are truncated
const LINE_MIN = 11.2; // minimum line height in pixels
const COLUMN_RING_MIN = 0.8; // the ring shrinks to no less than this fraction of its size

extend(
  Stage,
  class {
    // Return the largest radius of the ring that leaves space for the columns, or 0 if they do not fit.
    besideColumns() {
      const k = this.zoom;
      this.line = Math.min(12 * k, this.height / Math.ceil(this.nodes.size / 2));
      const room = this.width / 2 - 20 * k;
      this.pen.font = `600 ${11 * k}px ${getComputedStyle(this.root).fontFamily}`;
      const widest = Math.max(...[...this.nodes.values()].map((node) => this.pen.measureText(node.data.label).width));
      const outer = Math.min(this.outer, Math.max(room - widest - k, COLUMN_RING_MIN * this.outer));
      this.column = room - outer;
      return this.line >= LINE_MIN * k && this.column >= COLUMN_MIN * k ? outer : 0;
    }

    // Spread the names over the full height, in the order of their nodes and without overlap. Return the SVG path of
    // the lines that connect each node to its name.
    placeColumns() {
      const k = this.zoom;
      const sides = [[], []];
      const stretch = (this.height - this.line) / (2 * this.reach);
      for (const node of this.nodes.values()) sides[turnOf(node) < 0.5 ? 0 : 1].push(node);
      const leaders = [];
      for (const [i, side] of sides.entries()) {
        side.sort((a, b) => a.y - b.y);
        let free = this.line / 2;
        for (const node of side) free = (node.row = Math.max(this.cy + (node.y - this.cy) * stretch, free)) + this.line;
        free = this.height - this.line / 2;
        for (const node of side.reverse()) free = (node.row = Math.min(node.row, free)) - this.line;
        const edge = this.cx + (i ? -1 : 1) * (this.outer + 14 * k);
        for (const node of side) {
          node.edge = edge;
          const [x1, y1] = at(this.cx, this.cy, this.reach + node.r, turnOf(node));
          const [x2, y2] = at(this.cx, this.cy, this.outer + 3 * k, turnOf(node));
          leaders.push(`M${px(x1)} ${px(y1)}L${px(x2)} ${px(y2)}L${px(edge)} ${px(node.row)}`);
        }
      }
      return leaders.join("");
    }

    placeInColumn({ data, parts, x, y, row, edge }) {
      const k = this.zoom;
      const right = edge > this.cx;
      say(parts.name, this.named(data, (words) => this.pen.measureText(words).width <= this.column));
      put(parts.name, { x: px(edge - x + (right ? 3 : -3) * k), y: px(row - y + 4 * k), "text-anchor": right ? "start" : "end", transform: "", visibility: "inherit" });
      put(parts.state, { visibility: "hidden" });
      parts.name.classList.add("gs-outside");
    }
  },
);
