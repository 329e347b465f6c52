// -- panels

class Gauges {
  constructor() {
    this.tiles = new Map();
    this.element = html("div", { class: "gs-tiles" });
  }

  apply(gauges) {
    for (const gauge of gauges) {
      let tile = this.tiles.get(gauge.id);
      if (!tile) {
        tile = { area: svg("path", { class: "gs-area" }), line: svg("path", { class: "gs-spark" }) };
        tile.value = html("b", {});
        tile.most = html("span", { class: "gs-most" });
        const picture = svg("svg", { viewBox: "0 0 180 36", preserveAspectRatio: "none", "aria-hidden": "true" }, tile.area, tile.line);
        const words = html("div", { class: "gs-tile-words" }, learn(html("span", {}, gauge.label), gauge.id, `gauge:${gauge.id}`), tile.value);
        this.element.append(html("div", { class: "gs-tile", "data-gauge": gauge.id }, tile.most, picture, words));
        this.tiles.set(gauge.id, tile);
      }
      say(tile.value, gauge.text);
      const top = Math.max(...gauge.points, 1e-9);
      // The newest point is at the right. With less than a minute of data, the line starts further right instead of
      // stretching.
      const spots = gauge.points.map((value, i) => [180 - (gauge.points.length - 1 - i) * (180 / 59), 34 - (30 * value) / top]);
      const line = spots.map(([x, y]) => `${px(x)} ${px(y)}`).join("L");
      put(tile.line, { d: line ? `M${line}` : "" });
      put(tile.area, { d: line ? `M${px(spots[0][0])} 36L${line}L180 36Z` : "" });
      say(tile.most, top >= 1 ? `max ${Math.round(top).toLocaleString("en")}` : "");
    }
  }
}

class Ticker {
  constructor(onPick) {
    this.rows = new Map();
    this.labels = new Map(); // a protocol's nodes are called by their labels, not by the names derived from these
    this.onPick = onPick;
    this.list = html("ol", { class: "gs-events-list", tabindex: 0, "aria-label": "Events, newest first" });
    this.element = this.list;
  }

  // Replace all lines, for example to show another point in time.
  replace(lines) {
    this.rows.clear();
    this.list.replaceChildren();
    this.add(lines);
  }

  // Add lines, given oldest first. A line that is already shown is updated in place.
  add(lines) {
    for (const line of lines) {
      let row = this.rows.get(line.id);
      if (!row) {
        row = { time: html("time", {}), tag: html("span", { class: "gs-tag", "data-term": "events" }), text: html("span", { class: "gs-text" }) };
        row.item = html("li", {}, row.time, row.tag, row.text);
        row.item.addEventListener("click", (event) => event.target.dataset.term || this.onPick(row.line));
        this.rows.set(line.id, row);
        // Sort by time, newest first, because events from different nodes may arrive out of order.
        const older = [...this.list.children].find((item) => Number(item.dataset.ms) <= line.ms);
        row.item.dataset.ms = line.ms;
        this.list.insertBefore(row.item, older ?? null);
      }
      row.line = line;
      say(row.time, line.time);
      say(row.tag, line.topic ?? line.tag);
      put(row.tag, { "data-tag": line.tag });
      const text = line.text.replace(/\w+(?:[.-]\w+)*/g, (word) => this.labels.get(word) ?? word);
      say(row.text, text);
      put(row.item, { title: text });
    }
    for (const [id, row] of this.rows) {
      if (this.rows.size <= LINES_MAX) break;
      row.item.remove();
      this.rows.delete(id);
    }
  }

  of(id) {
    return [...this.rows.values()].map((row) => row.line).filter((line) => line.nodes.includes(id) || mentions(line.text, id)).sort((a, b) => b.id - a.id);
  }
}

function mentions(text, id) {
  return text.split(/[^A-Za-z0-9_.-]+/).includes(id);
}

class Detail {
  constructor(onClose) {
    this.title = html("h3", {});
    this.close = html("button", { class: "gs-button gs-close", "aria-label": "Close the details", title: "Close (Esc)" }, "×");
    this.close.addEventListener("click", onClose);
    this.facts = html("dl", {});
    this.events = html("ol", { class: "gs-own-events" });
    this.body = html("div", { class: "gs-detail-body", tabindex: 0, role: "region", "aria-label": "Details" }, this.facts, this.events);
    this.element = html("section", { class: "gs-detail" }, html("div", { class: "gs-row" }, this.title, this.close), this.body);
  }

  show(picture, id, ticker, subject) {
    const node = picture.nodes.find((candidate) => candidate.id === id);
    this.close.hidden = !node && !subject;
    say(this.title, node ? (node.tag?.text ?? node.label) : subject ? subject.title : picture.mode === "cluster" ? "Cluster" : "Nodes");
    this.element.style.setProperty("--c", node ? node.color : "transparent");
    let facts = node ? node.facts : (subject?.facts ?? picture.summary);
    if (node?.values) facts = [facts[0], ...picture.columns.map((name, i) => [name, node.values[i]]).filter(([, value]) => value), ...facts.slice(1)];
    if (!node && !subject) facts = [...facts, ["nodes", picture.nodes.length ? "click a node, or use Tab and the arrow keys" : "none yet"]];
    rebuild(this.facts, facts, () => facts.flatMap(([key, value]) => [FACT_TERMS[key] ? html("dt", {}, learn(html("span", {}, key), FACT_TERMS[key])) : html("dt", {}, key), html("dd", { title: value }, value)]));
    const lines = node ? ticker.of(id).slice(0, 4) : [];
    const own = lines.map((line) => `${line.time} ${line.text}`);
    rebuild(this.events, own, () => own.map((words) => html("li", { title: words }, words)));
  }
}
