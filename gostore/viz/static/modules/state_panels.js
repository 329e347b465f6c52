// What surrounds a protocol's stage: the key, the menu of encodings, the table, the chart, links and notices.

/** @import { ColorKey, Link, Message, Picture } from "./types" */
/** @import { ProtocolStage } from "./protocol_stage.js" */
import { button, html, put, rebuild, say } from "./dom.js";
import { EncodingMenu } from "./encoding_menu.js";
import { clip } from "./format.js";
import { ARROW_COLORS } from "./link_layer.js";
import { NodeTable } from "./node_table.js";
import { drawChart } from "./time_chart.js";

const MAGNIFIED_MIN = 13; // fewer nodes need no zoom buttons

/** Return the message that cuts a working link, or restores a failed one. @param {Link} link */
export function toggleLink([a, b, hasFailed]) {
  return { type: "link", a, b, up: hasFailed };
}

export class StatePanels {
  /** @param {ProtocolStage} stage @param {(message: Message) => void} send */
  constructor(stage, send) {
    this.stage = stage;
    this.send = send;
    this.menu = new EncodingMenu(send);
    this.table = new NodeTable(stage.listener.onSelect);
    this.toTable = button("gs-to-table", "Table", () => {
      this.table.element.hidden = !this.table.element.hidden;
      this.draw();
    });
    this.zoomButtons = [
      button("gs-zoom-out", "−", () => stage.magnify(1 / 2), { "aria-label": "Zoom out" }),
      button("gs-zoom-in", "+", () => stage.magnify(2), { "aria-label": "Zoom in", title: "Zoom in; drag to move" }),
    ];
    this.key = html("div", { class: "gs-color-key" });
    const controls = [...this.zoomButtons, this.toTable, this.menu.toggle, this.menu.element];
    this.bar = html("div", { class: "gs-key-bar" }, this.key, ...controls);
    this.notices = html("div", { class: "gs-notices", role: "status" });
    this.chart = html("section", { class: "gs-chart", hidden: "" });
    this.links = html("div", { class: "gs-link-list" });
  }

  draw() {
    const { picture, bareLabel, isIncomplete, motion } = this.stage;
    if (!picture) return;
    put(this.toTable, { "aria-pressed": !this.table.element.hidden });
    for (const zoom of this.zoomButtons) zoom.hidden = picture.nodes.length < MAGNIFIED_MIN;
    const arrows = picture.arrows.map(({ name }) => name);
    const remarks = [
      isIncomplete && this.table.element.hidden && "more in the table",
      bareLabel && `label: ${bareLabel}`,
      motion?.undrawn && `${motion.undrawn} messages not drawn`,
    ];
    rebuild(this.key, [picture.key, arrows, remarks], () => [
      ...colorKey(picture.key),
      ...arrows.map((name, index) => html("b", { style: `color: ${ARROW_COLORS[index]}` }, `→ ${name}`)),
      ...remarks.flatMap((remark) => (remark ? [html("span", {}, remark)] : [])),
    ]);
    this.menu.apply(picture.menu);
    this.table.apply(picture);
    drawChart(this.chart, picture.chart, picture.time_s);
    this.drawNotices(picture.notices);
    this.drawLinks();
  }

  /** @param {Picture["notices"]} notices */
  drawNotices(notices) {
    const hadFocus = this.notices.contains(document.activeElement);
    rebuild(this.notices, notices, () =>
      notices.map(({ kind, text, actions }) => {
        const buttons = actions.map(([label, message]) =>
          button("", label, () => this.send(message), { "data-do": message.type }),
        );
        return html("div", { "data-notice": kind }, html("span", {}, text), ...buttons);
      }),
    );
    if (hadFocus && !this.notices.contains(document.activeElement)) this.toTable.focus({ preventScroll: true });
  }

  /** List the selected node's links as buttons, which the keyboard can reach. */
  drawLinks() {
    const { links: layer, marked } = this.stage;
    const own = () => layer.topology?.links.filter(([a, b]) => a === marked.selected || b === marked.selected) ?? [];
    const links = own();
    rebuild(this.links, links.length, () =>
      links.map((_, index) => button("gs-toggle-link", "", () => this.send(toggleLink(own()[index])))),
    );
    links.forEach(([a, b, hasFailed], index) => {
      say(
        this.links.children[index],
        `${hasFailed ? "Restore" : "Cut"} ${a}${layer.topology?.directed ? "→" : "–"}${b}`,
      );
    });
  }
}

/** @param {ColorKey} key */
function colorKey({ name, ramp, swatches, unlisted }) {
  const parts = name ? [html("b", {}, name)] : [];
  if (ramp) {
    const bar = html("i", { class: "gs-ramp", style: `background: linear-gradient(to right, ${ramp.colors.join()})` });
    parts.push(html("span", {}, ramp.low, bar, ramp.high));
  }
  for (const [text, color, count] of swatches) {
    const swatch = html("i", { class: "gs-swatch", style: `background: ${color}` });
    parts.push(html("span", { title: `${text}: ${count} of the nodes` }, swatch, clip(text, 18)));
  }
  if (unlisted) parts.push(html("span", {}, `and ${unlisted} more`));
  return parts;
}
