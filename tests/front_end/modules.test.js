// The pure parts of the live view's modules. Run them with `make front-end`.

import assert from "node:assert/strict";
import { test } from "node:test";

import { arrange, overlap } from "../../gostore/viz/static/modules/arrangement.js";
import { compareValues, fitLabel, omitWords } from "../../gostore/viz/static/modules/format.js";
import { Freshness } from "../../gostore/viz/static/modules/freshness.js";
import { arrow, between, distanceToSegment, fitInto } from "../../gostore/viz/static/modules/geometry.js";
import { sortNodes } from "../../gostore/viz/static/modules/node_table.js";
import { StorePanels } from "../../gostore/viz/static/modules/store_panels.js";
import { chartPaths } from "../../gostore/viz/static/modules/time_chart.js";

const FRAME = { width: 540, height: 400, shape: "free", camera: { x: 0, y: 0, scale: 1 } };
const DEMAND = { letters: [12, 20, 9], nodeLetters: Array(1000).fill(20), valueLetters: 3, hasTimers: true };
const at = (x, y) => ({ x, y });
const spiral = (count) =>
  Array.from({ length: count }, (_, i) => at(i ** 0.5 * Math.cos(2.4 * i), i ** 0.5 * Math.sin(2.4 * i)));

test("nodes stay on the stage, and no label covers a node or another label", () => {
  for (const count of [1, 2, 5, 9, 16, 40, 100, 1000]) {
    const { points, radius, boxes } = arrange(spiral(count), FRAME, DEMAND);
    for (const { x, y } of points) assert.ok(x >= radius && x <= 540 - radius && y >= radius && y <= 400 - radius);
    const labels = boxes.filter(Boolean);
    const discs = points.map(({ x, y }) => ({ x: x - radius, y: y - radius, width: 2 * radius, height: 2 * radius }));
    for (const label of labels)
      assert.deepEqual(
        [...labels, ...discs].filter((box) => overlap(label, box)),
        [label],
      );
  }
});

test("labels give way as nodes are added, and return under magnification", () => {
  assert.deepEqual(arrange(spiral(4), FRAME, DEMAND).plan, { lines: 3, letters: 20, isBare: false });
  assert.deepEqual(arrange(spiral(40), FRAME, DEMAND).plan, { lines: 1, letters: 3, isBare: true });
  assert.equal(arrange(spiral(1000), FRAME, DEMAND).plan.lines, 0);
  const camera = { x: -15 * 270, y: -15 * 200, scale: 16 };
  assert.ok(arrange(spiral(1000), { ...FRAME, camera }, DEMAND).boxes.some(Boolean));
});

test("one long label is not shortened while the short labels of its neighbours leave room", () => {
  const ring = Array.from({ length: 10 }, (_, i) => at(Math.cos((i * Math.PI) / 5), Math.sin((i * Math.PI) / 5)));
  const frame = { ...FRAME, height: 370, shape: "ring" };
  const demand = { ...DEMAND, letters: [9, 28], nodeLetters: Array(10).fill(28) };
  assert.ok(arrange(ring, frame, demand).plan.letters < 28);
  const oneLong = { ...demand, nodeLetters: [28, ...Array(9).fill(9)] };
  assert.deepEqual(arrange(ring, frame, oneLong).plan, { lines: 2, letters: 28, isBare: false });
});

test("a map keeps its aspect ratio, and a line of nodes is centred", () => {
  const box = { x: 0, y: 0, width: 200, height: 100 };
  assert.deepEqual(fitInto([at(0, 0), at(1, 1)], box, 1)(at(1, 1)), at(150, 100));
  assert.deepEqual(fitInto([at(0, 7), at(4, 7)], box, 2)(at(4, 7)), at(200, 50));
});

test("messages and arrows run between the rims of the discs", () => {
  assert.deepEqual(between(at(0, 0), at(100, 0), 10, 1, 3), at(90, -3));
  assert.equal(arrow(at(0, 0), at(100, 0), 10, 5).shaft, "M10.0 0.0L85.0 0.0");
  assert.doesNotMatch(arrow(at(0, 0), at(0, 0), 10, 5).head, /NaN/);
});

test("the distance to a link is measured to its nearest point", () => {
  assert.equal(distanceToSegment(at(5, 2), at(0, 0), at(10, 0)), 2);
  assert.equal(distanceToSegment(at(13, 4), at(0, 0), at(10, 0)), 5);
});

test("the table sorts numbers by value and names naturally", () => {
  const sorted = ["-inf", "-3", "1e-05", "0.25", "0.5", "10", "inf", "", "n2", "n10", "None"];
  assert.deepEqual([...sorted].reverse().sort(compareValues), sorted);
  const nodes = [
    { id: "n10", values: ["9"] },
    { id: "n2", values: ["10"] },
  ];
  assert.equal(sortNodes(nodes, -1, 1)[0].id, "n2");
  assert.equal(sortNodes(nodes, 0, 1)[0].id, "n10");
  assert.equal(sortNodes(nodes, 0, -1)[0].id, "n2");
});

test("a label loses its name before its value", () => {
  assert.deepEqual(fitLabel(["commit_index", "12345"], 12), ["commi…", "12345"]);
  assert.deepEqual(fitLabel(["", "123"], 3), ["", "123"]);
});

test("a chart holds each value until the next, and has a gap while a node is down", () => {
  const chart = chartPaths({ times: [0, 1, 2, 3], lines: [["n1", [0, 4, null, 2]]] }, 4);
  assert.deepEqual(chart, { low: 0, high: 4, paths: ["M0.0 100.0H25.0V0.0H50.0M75.0 50.0H100.0"] });
});

test("a view is behind while its backlog grows, but not for ever after a clock was set", (context) => {
  let nowS = 0;
  context.mock.method(Date, "now", () => 1000 * nowS);
  const isBehindAfter = (delayAt) => {
    const freshness = new Freshness(() => {});
    for (nowS = 0; nowS < 60; nowS++) freshness.note({ sent_s: nowS - delayAt(nowS) });
    return freshness.isBehind;
  };
  assert.ok(isBehindAfter((timeS) => timeS / 10));
  assert.ok(!isBehindAfter((timeS) => (timeS < 10 ? 0 : 5)));
});

test("a shortened text loses whole words, and keeps its value or else its operation", () => {
  const within = (letters) => (text) => text.length <= letters;
  assert.equal(omitWords("set shared = 100", within(9)), "set… 100");
  assert.equal(omitWords("balance: 70", within(9)), "… 70");
  assert.equal(omitWords("prepare alice", within(9), 1), "prepare…");
  assert.equal(omitWords("/notes/2026/7.txt", within(14)), "/notes…/7.txt");
  assert.equal(omitWords("W".repeat(4096), within(4)), "WWW…");
});

test("a click follows a small file, although its line shows a shard's replicas", () => {
  const sent = [];
  const view = { request: (_, message) => sent.push(message) };
  StorePanels.prototype.pick.call({ view }, { kind: "shard", id: "shard 1", follow: "/small" });
  assert.deepEqual(sent, [{ type: "select", text: "/small" }]);
});
