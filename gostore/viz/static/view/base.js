// The live view's front end: plain DOM, SVG and one canvas, with no libraries, external URLs or build step.
//
// Theory of operation. The model holds three traits, which Python (gostore.viz.cluster.view_model) sends ready to draw:
//   picture  names, labels, colours, positions, the gauges' points and the ticker's lines; it changes about once per
//            second, and immediately when a node's state changes
//   ring     the token arcs; it is large, and changes only with the epoch
//   walkthrough  the steps of a write or a rumour that is being followed, or {}
// A protocol's picture also has `motion`: its timers and messages in flight, which ticks renew while a simulation plays.
// There is also a stream of custom messages {type: "tick", pulses: [[from, to, kind, count]...], lines: [...]}: ten per
// second while the cluster is active, one per second while the only traffic is failure detection. A page that is opened
// late needs only the traits. A lost tick costs a few pulses (animated messages), never state.
//
// An invisible view costs nothing: when it is off screen, in a hidden tab or paused, it tells the kernel to stop
// sending.
//
// The SVG holds the static parts (ring, links, nodes), whose elements are kept and updated in place. A canvas above it
// holds the pulses, so that animation does not repaint the SVG. Every panel has its final size before data arrives, so
// the layout does not shift. The store's table is in ../modules/store_table.js. All text is set with textContent.

import { html, put, rebuild, say, svg } from "../modules/dom.js";
import { AppStrip } from "../modules/app_strip.js";
import { FigurePanel } from "../modules/figure_panel.js";
import { drawLoad } from "../modules/load_strip.js";
import { MistakeSwitch } from "../modules/mistake_switch.js";
import { FilmControls } from "../modules/film_controls.js";
import { decodeFrames, motionTowards, unpack } from "../modules/film_data.js";
import { Fold } from "../modules/fold.js";
import { clip, formatSeconds, px, tone } from "../modules/format.js";
import { Freshness } from "../modules/freshness.js";
import { chunkMarks, dataMargin, dataMarks, separateLabels, tokenMarks, totals, walkMarks } from "../modules/ring_marks.js";
import { StorePanels } from "../modules/store_panels.js";
import { ProtocolStage } from "../modules/protocol_stage.js";
import { SketchLayer } from "../modules/sketch_layer.js";
import { StatePanels, toggleLink } from "../modules/state_panels.js";
import { TakeOver } from "../modules/take_over.js";
import { StepCursor } from "../modules/step_cursor.js";

const BAND = 13; // width of the ring, pixels
const STEM = 8; // gap between the ring and a node that stands at its token, pixels
const CHUNKS_PER_PULSE = 12; // maximum number of dots for the chunks that one update reports on a link
const CHUNK_GAP_MS = 90; // interval between these dots
const MESH_MAX = 8; // up to this many nodes, idle links are drawn too
const PULSES_MAX = 160; // maximum number of pulses in flight
const FRAME_MS = 40; // interval between animation frames; without a GPU, each frame costs CPU time
const FRAME_QUIET_MS = 210; // interval between animation frames while the only traffic is gossip
const SIGHT_BEATS = 10; // the view's visibility is reported to the kernel again after this many beats
const BEAT_MS = 1000; // interval at which link rates decay and the clock advances
const PULSE_EVERY_MS = 170; // minimum interval per link, direction and kind; higher rates show as a wider link
const SENT_MAX = 4000; // maximum number of links for which the time of the last pulse is remembered
const MOVED_MS = 6000; // how long ring ranges stay highlighted after their owner changed
const NEWS_MS = 5000; // the status warns after this long without a message from the kernel
const ASK_MS = 1500; // how long a lookup may take before the view explains the delay
const LINES_MAX = 60;
const LATE_S = 2; // the status shows the age of an older picture
const COMPACT_MAX = 12; // up to this many nodes, the ring beside the table may be small
const KINDS = ["call", "copy", "chunk", "gossip", "drop"];
const CLIENT = "client";

// -- small helpers

const at = (x, y, radius, turn) => [
  x + radius * Math.sin(2 * Math.PI * turn),
  y - radius * Math.cos(2 * Math.PI * turn),
];
const pairKey = (a, b) => (a < b ? `${a}\n${b}` : `${b}\n${a}`);

function arcPath(x, y, inner, outer, start, width) {
  if (width > 0.4) {
    // Split the arc: near half a circle, the rounded end points do not determine the centre precisely.
    const half = width / 2;
    return arcPath(x, y, inner, outer, start, half) + arcPath(x, y, inner, outer, start + half, half);
  }
  const [x1, y1] = at(x, y, outer, start);
  const [x2, y2] = at(x, y, outer, start + width);
  const [x3, y3] = at(x, y, inner, start + width);
  const [x4, y4] = at(x, y, inner, start);
  return (
    `M${px(x1)} ${px(y1)}A${outer} ${outer} 0 0 1 ${px(x2)} ${px(y2)}` +
    `L${px(x3)} ${px(y3)}A${inner} ${inner} 0 0 0 ${px(x4)} ${px(y4)}Z`
  );
}

// Merge adjacent arcs [start, width, owner...] that have the same `value` into [start, width, value].
function merge(arcs, value) {
  const out = [];
  for (const arc of arcs) {
    const [start, width] = arc;
    const last = out[out.length - 1];
    const v = value(arc);
    if (last && last[2] === v && Math.abs(last[0] + last[1] - start) < 1e-6) last[1] += width;
    else out.push([start, width, v]);
  }
  return out;
}

// Return the arc that contains a ring position (0..1). The last arc may wrap around.
function arcAt(arcs, turn) {
  for (const arc of arcs) {
    const offset = (((turn - arc[0]) % 1) + 1) % 1;
    if (offset < arc[1]) return arc;
  }
  return null;
}

// Return the ring ranges whose first owner has changed, as [start, width, id of the new first owner].
function movedRanges(old, now) {
  if (!old || !old.arcs.length || !now.arcs.length) return [];
  const cuts = [...old.arcs, ...now.arcs].map((arc) => arc[0]).sort((a, b) => a - b);
  const moved = [];
  for (let i = 0; i < cuts.length; i++) {
    const width = i + 1 < cuts.length ? cuts[i + 1] - cuts[i] : 1 - cuts[i] + cuts[0];
    if (width < 1e-7) continue;
    const middle = (cuts[i] + width / 2) % 1;
    const before = arcAt(old.arcs, middle);
    const after = arcAt(now.arcs, middle);
    if (before && after && old.owners[before[2]] !== now.owners[after[2]])
      moved.push([cuts[i], width, now.owners[after[2]]]);
  }
  return merge(moved, (piece) => piece[2]);
}

// Copy the methods of `part` into the class `whole`, so that Stage can be defined across several files.
function extend(whole, part) {
  for (const name of Object.getOwnPropertyNames(part.prototype)) if (name !== "constructor") whole.prototype[name] = part.prototype[name];
}
