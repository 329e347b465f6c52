// Connects the store's table to the rest of the view: the open row, a replay's step, and the details of a Raft group.

/** @import { Message, NodeData, RingData, Table, TableLine } from "./types" */
import { put } from "./dom.js";
import { StoreTable } from "./store_table.js";

/** @typedef {{ id: string, title: string, cells: { id: string, member: string, title: string }[] }} Group */
/**
 * @typedef {object} StorePicture
 * @property {Table} [table]
 * @property {NodeData[]} nodes
 * @property {string[][]} summary
 * @property {{ rows: Group[], words: string, trouble: string, note: string }} [consensus]
 * @property {Record<string, string[]>} [answers]
 */
/**
 * @typedef {object} StoreView
 * @property {HTMLElement} root
 * @property {StorePicture} picture
 * @property {{ send: (message: Message) => void }} model
 * @property {{ setData: (data: RingData, isPlain: boolean) => void }} stage
 * @property {{ close: HTMLElement }} walk
 * @property {(node: string | null) => void} select
 * @property {(waiting: string, message: Message) => void} request
 * @property {() => void} showDetail
 * @property {() => void} showStatus
 */

export class StorePanels {
  /** @param {StoreView} view @param {import("./store_table.js").TableStyle} style */
  constructor(view, style) {
    this.view = view;
    /** @type {string | null} the row that was clicked here, which a busy kernel does not know yet */
    this.clicked = null;
    this.isWanted = false;
    this.choices = 0;
    /** @type {{ head: string, caption: string, table: Table } | null} */
    this.step = null;
    /** The subject of the details: a group's name, "cluster" or "". */
    this.inspected = "";
    this.table = new StoreTable({
      onRow: (row) => this.open(row),
      onNode: (node) => view.select(node),
      onLine: (line) => this.pick(line),
      onReplay: (what) => view.request("looking…", { type: "replay_row", what }),
      onCluster: () => this.toggleDetails("cluster"),
    }, style);
    const attributeFilter = ["data-folded", "data-layout", "data-details"];
    new MutationObserver(() => this.draw()).observe(view.root, { attributeFilter });
  }

  /** @param {string | null} row */
  open(row) {
    if (this.view.root.dataset.walking === "true") this.view.walk.close.click();
    this.clicked = row;
    this.isWanted = row !== null;
    this.view.model.send({ type: "row", row });
    this.draw();
    this.view.showStatus();
  }

  /** @param {TableLine} line */
  pick({ kind, id, follow }) {
    if (follow) this.view.request("looking…", { type: "select", text: follow });
    else if ((kind === "shard" || kind === "heading") && id) this.toggleDetails(id);
  }

  /** @param {string} subject */
  toggleDetails(subject) {
    const inspected = subject === this.inspected ? "" : subject;
    this.view.select(null);
    this.inspect(inspected);
    this.view.showDetail();
  }

  /** @param {string} subject */
  inspect(subject) {
    this.inspected = subject;
    put(this.view.root, { "data-details": Boolean(subject) });
  }

  /** Return the title and the facts of the inspected subject. */
  details() {
    const { consensus, answers, summary } = this.view.picture;
    const group = consensus?.rows.find(({ id }) => id === this.inspected);
    if (!this.inspected) return null;
    const groups = [consensus?.words, consensus?.trouble, consensus?.note].filter(Boolean).join(" · ");
    if (!group) return { title: "Cluster", facts: [...summary, ["groups", groups]] };
    const why = answers?.[`group:${group.id}`];
    const replicas = group.cells.map(({ member, title }) => [member, title]);
    return { title: group.id, facts: [["consensus", group.title], ...replicas, ...(why ? [["why", why[1]]] : [])] };
  }

  draw() {
    const { root, picture, stage } = this.view;
    const live = picture.table;
    if (!live) return;
    if (live.choices > this.choices) this.clicked = null;
    this.choices = Math.max(this.choices, live.choices);
    const table = this.step?.table ?? { ...live, open: this.clicked ?? live.open };
    put(root, { "data-table": true, "data-replaying": Boolean(this.step) });
    this.table.isDetailed = Boolean(this.inspected) || root.matches("[data-folded=false]:not([data-layout=lecture])");
    this.table.apply(table, picture.nodes);
    const { ring, key_ring } = table.rows[table.open];
    const shown = this.table.isDetailed ? ring : (key_ring ?? ring);
    stage.setData(shown, shown === key_ring);
  }
}
