// What the kernel sends for a user's protocol (gostore.viz.protocol_state and gostore.viz.live.protocol_watch).

export type Point = { x: number; y: number };
export type Box = Point & { width: number; height: number };
export type Shape = "circle" | "ring" | "line" | "map" | "free";
export type Label = [name: string, value: string];
export type Timer = [name: string, leftS: number, fullS: number];
export type Link = [a: string, b: string, hasFailed: boolean, label: string];
export type Topology = { directed: boolean; links: Link[] };
export type Message = { type: string; [field: string]: unknown };

export interface NodeData extends Point {
  id: string;
  /** What the picture calls the node. */
  label: string;
  state: string;
  look: string;
  role: string;
  color: string;
  ink: string;
  plain: boolean;
  labels: Label[];
  /** One for each of the picture's columns. */
  values: string[];
  requests: string[];
}

export interface Flight {
  id: string;
  /** Empty for a client's request. */
  from: string;
  to: string;
  type: string;
  /** The fields that its class has declared, such as "term 2". */
  fields?: string;
  progress: number;
  is_lost?: boolean;
}

export interface Motion {
  timers: Record<string, Timer[]>;
  flights: Flight[];
  /** Further messages in flight, which cannot be opened. */
  dots: [from: string, to: string, type: string, progress: number][];
  undrawn: number;
}

export interface ColorKey {
  name: string;
  ramp: { low: string; high: string; colors: string[] } | null;
  swatches: [text: string, color: string, count: number][];
  unlisted: number;
}

export interface Series {
  name: string;
  times: number[];
  lines: [name: string, values: (number | null)[]][];
}

export interface Cursor {
  /** Changes when the view begins to show another run. */
  run: number;
  step: number;
  /** The present step while the view shows an earlier one, and otherwise null. */
  last: number | null;
}

export type FigureShape =
  | [kind: "path", look: string, d: string]
  | [kind: "circle", look: string, x: number, y: number, radius: number]
  | [kind: "text", look: string, x: number, y: number, text: string, anchor: string];

export interface StateFigure {
  title: string;
  /** The figure in words, for screen readers. */
  text: string;
  height: number;
  width: number;
  /** A wider layout, if this one has shortened a text. */
  wide?: StateFigure;
  shapes: FigureShape[];
}

export interface Picture {
  time_s: number;
  status: string;
  nodes: NodeData[];
  /** The node that has taken the step of the headline. */
  actor?: string;
  actors?: string[];
  shape: Shape;
  walls: [start: number, width: number][];
  /** The links with an injected fault. */
  links: { a: string; b: string; look: string; label: string }[];
  arrows: { name: string; pairs: [string, string][] }[];
  types: [type: string, sent: number][];
  key: ColorKey;
  columns: string[];
  logs: unknown[];
  chart: Series | null;
  figures: StateFigure[] | null;
  /** The titles of the figures, the most important first. */
  focus?: string[];
  caption?: string;
  /** In a demonstration, the caption under which the frame stands. */
  chapter?: string;
  menu: { channel: string; chosen: string[] | null; options: string[] }[];
  notices: { kind: string; text: string; actions: [label: string, message: Message][] }[];
  cursor: Cursor | null;
}
