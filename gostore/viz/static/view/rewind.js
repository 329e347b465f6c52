// -- the time bar: rewinds a live view and replays from there in slow motion, or plays a recorded film
//
// A film is a list of frames in order of time: {t, picture?, ring?, pulses?, lines?}. The kernel records it
// (gostore.viz.film), and a live view adds the frames that it is sent, even during a rewind. Their times are seconds
// since the cluster's start; those of a recorded film are seconds of its playback. Each picture is stored whole, so
// rewinding only has to select one.

const FILM_S = 300; // seconds of live frames that are kept
const FILM_MAX = 6000;
const FILM_NODES_MAX = 100000; // bounds the frames times the nodes, and so the memory
const STEP_MS = 60; // interval between two playback steps
const SPEEDS = [1, 0.1];
const FILM_SPEEDS = [1, 2, 4, 16, 0.5];
const PACES = [0.1, 0.2, 0.5, 1];
const RESUME_S = 0.4; // a caption that the reader has read lasts this much longer
const MARKS_MAX = 40; // maximum number of event markers on the bar
const UNRECORDED_S = 2.5; // an event whose next picture comes later than this has no picture
const AFTER_MS = 2000; // playback ends this long after the last marked event

class Film {
  constructor() {
    this.frames = [];
    this.marks = new Map(); // id of a line -> {t, words, tag}
  }

  get start() {
    return this.frames[0]?.t ?? 0;
  }

  get end() {
    return this.frames[this.frames.length - 1]?.t ?? 0;
  }

  add(frame) {
    // Nodes have different clocks, so clamp a late frame to the time of the latest one.
    if (!(frame.t >= this.end)) frame.t = this.end;
    this.frames.push(frame);
    for (const line of frame.lines ?? []) this.note(line);
  }

  // `t` is the place of the line's marker on the bar.
  note(line, t = line.t) {
    if (line.mark) this.marks.set(line.id, { t, timeS: line.t, mark: line.mark, text: line.text, tag: line.is_cause ? "fault" : line.tag });
  }

  // Take the marks of a picture. A graph changes only with its pictures, so an event's marker stands at the first picture
  // that has followed it. If that is much later, the marker stays, and the time until `shownS` has no picture.
  noteAll({ mode, ticker, time_s: shownS }) {
    const startS = this.frames.length ? this.start : shownS;
    for (const line of ticker) {
      if (mode !== "graph" || line.t < startS) this.note(line);
      else if (!(this.marks.get(line.id)?.shownS < shownS)) {
        this.note(line, shownS - line.t > UNRECORDED_S ? line.t : shownS);
        this.marks.get(line.id).shownS = shownS;
      }
    }
  }

  // Return whether an event precedes the time t, but no picture of it does.
  isUnrecorded(t) {
    return [...this.marks.values()].some((mark) => this.start <= mark.t && mark.t <= t && t < mark.shownS);
  }

  // Take the frames of a recorded film.
  load(frames) {
    this.frames = frames;
    this.marks.clear();
    for (const { t, picture } of frames) for (const line of picture.ticker) if (!this.marks.has(line.id)) this.note(line, t);
  }

  // Take frames that this page has missed, in the place of those that it has of their time.
  merge(frames) {
    const [first, last] = [frames[0].t, frames.at(-1).t];
    this.frames = [...this.frames.filter(({ t }) => t < first), ...frames, ...this.frames.filter(({ t }) => t > last)];
    for (const frame of frames) {
      frame.motion = frame.picture.motion;
      this.noteAll(frame.picture);
    }
  }

  // Forget what follows the time t, from which another run continues.
  cutAt(t) {
    this.frames = this.frames.filter((frame) => frame.t < t);
    this.marks.clear();
  }

  trim() {
    const first = this.frames.findIndex((frame) => frame.t > this.end - FILM_S);
    const nodes = this.last(this.frames.length, "picture")?.nodes.length ?? 1;
    const cut = Math.max(first, this.frames.length - Math.min(FILM_MAX, Math.ceil(FILM_NODES_MAX / nodes)));
    if (cut < 50) return;
    // Carry the state at the trim point over into the new first frame.
    const picture = this.last(cut, "picture");
    const ring = this.last(cut, "ring");
    this.frames.splice(0, cut);
    this.frames[0] = { picture, ring, ...this.frames[0] };
    for (const [id, mark] of this.marks) if (mark.t < this.start) this.marks.delete(id);
  }

  // Return the index of the last frame whose time is not after t.
  at(t) {
    let [low, high] = [0, this.frames.length - 1];
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.frames[middle].t <= t) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  last(index, what) {
    for (let i = Math.min(index, this.frames.length - 1); i >= 0; i--) if (this.frames[i][what]) return this.frames[i][what];
    return undefined;
  }
}

const clockOf = (t) => `${String(Math.floor(t / 60)).padStart(2, "0")}:${(Math.floor((t % 60) * 10) / 10).toFixed(1).padStart(4, "0")}`;

// The playback controls. `show(picture, ring, pulses, slow)` draws a frame, and `onLive()` returns to the live state.
class TimeBar {
  constructor(film, { show, onLive, recorded }) {
    Object.assign(this, { film, show, onLive, recorded });
    this.t = null; // null: live
    this.pastS = null; // see StepCursor
    this.speed = this.pace = recorded ? 1 : 0.1; // pace exceeds speed if playback must finish within a time limit
    this.playButton = html("button", { class: "gs-button gs-play", "aria-label": "Play" }, "▶");
    this.speedButton = html("button", { class: "gs-button gs-speed", title: "Playback speed" });
    this.liveButton = html("button", { class: "gs-button gs-now" }, recorded ? "Start" : "Live");
    this.range = html("input", { type: "range", min: 0, max: 1000, value: 1000, class: "gs-range", "aria-label": "Time" });
    this.dots = html("div", { class: "gs-dots" });
    this.caption = html("output", { class: "gs-caption", "aria-live": "polite" });
    this.clock = html("span", { class: "gs-clock" });
    this.news = html("span", { class: "gs-news-now", role: "status" });
    this.newsButton = html("button", { class: "gs-button gs-show-now", hidden: "" }, "Go to live");
    this.newsButton.addEventListener("click", () => this.live());
    this.words = html("div", { class: "gs-time-words" }, this.caption, this.news, this.newsButton);
    this.labels = html("div", { class: "gs-labels", "aria-hidden": "true" });
    new ResizeObserver(() => this.drawLabels(JSON.parse(this.dotText))).observe(this.labels);
    this.spotted = new Map(); // id of a mark -> its dot
    const track = html("div", { class: "gs-track" }, this.labels, this.dots, this.range);
    this.element = html("section", { class: "gs-time", "aria-label": "Rewind" }, this.playButton, track, this.clock, this.speedButton, this.liveButton, this.words);
    this.range.addEventListener("input", () => this.seek(this.film.start + (this.range.value / 1000) * (this.film.end - this.film.start)));
    this.range.addEventListener("keydown", (event) => {
      const step = { ArrowLeft: -0.2, ArrowRight: 0.2, PageUp: -5, PageDown: 5 }[event.key];
      if (!step) return;
      event.preventDefault();
      this.seek((this.t ?? this.film.end) + step);
      this.range.value = this.place();
    });
    this.playButton.addEventListener("click", () => (this.timer ? this.halt() : this.play()));
    this.liveButton.addEventListener("click", () => this.live());
    this.speedButton.addEventListener("click", () => {
      const speeds = recorded ? FILM_SPEEDS : SPEEDS;
      this.speed = speeds[(speeds.indexOf(this.speed) + 1) % speeds.length];
      this.pace = this.speed;
      if (this.timer) this.until = Math.max(this.until, this.t + (AFTER_MS / 1000) * this.speed);
      this.draw();
    });
    this.draw();
  }

  live() {
    this.halt();
    if (this.recorded) return this.seek(this.film.start);
    this.t = null;
    this.before = undefined;
    this.meanwhile("");
    this.draw();
    this.onLive();
  }

  // Report a change of the live state while the past is displayed. `head` is the latest headline.
  meanwhile(head) {
    this.latest = head || this.latest;
    const news = this.t !== null && !this.recorded && this.before !== undefined && head !== this.before ? head : "";
    say(this.news, news ? `Meanwhile: ${news}` : "");
    this.newsButton.hidden = !news;
  }

  seek(t) {
    if (this.t === null) this.before = this.latest;
    this.t = Math.max(this.film.start, Math.min(t, this.film.end));
    this.index = this.film.at(this.t);
    this.show(this.film.last(this.index, "picture"), this.film.last(this.index, "ring"), []);
    this.draw();
  }

  // Pause playback and move forward, to the live state at the end.
  skip(seconds) {
    this.halt();
    if (this.t + seconds < this.film.end) this.seek(this.t + seconds);
    else this.live();
  }

  // Start playback. `within_s` limits its duration, but it never runs faster than real time.
  play(within_s = 0) {
    const isReplay = this.recorded && this.t >= this.film.end;
    if (this.t === null || this.t >= this.film.end) this.seek(this.recorded ? this.film.start : this.lastFault() - 0.5);
    if (this.isAtCaption) {
      if (isReplay) return;
      const next = this.film.frames[this.index + 1];
      if (next.is_stop && next.picture.step === this.film.frames[this.index].picture.step) return this.seek(next.t);
      this.t = Math.max(this.t, next.t - RESUME_S);
    }
    const last = Math.max(this.t, ...[...this.film.marks.values()].map((mark) => mark.t));
    this.until = this.recorded ? Infinity : last + (AFTER_MS / 1000) * this.speed;
    const needed = within_s ? (this.until - this.t) / within_s : 0;
    this.pace = needed > this.speed ? (PACES.find((pace) => pace >= needed) ?? 1) : this.speed;
    this.timer = setInterval(() => this.step(), STEP_MS);
    this.draw();
  }

  // Whether a demonstration waits here for its reader.
  get isAtCaption() {
    return !this.isContinuous && this.t < this.film.end && Boolean(this.film.frames[this.index]?.is_stop);
  }

  // Play a film that has just been loaded, unless its first caption waits.
  begin() {
    if (!this.isAtCaption && !matchMedia("(prefers-reduced-motion: reduce)").matches) this.playButton.click();
  }

  // Return the time of the latest injected fault. Playback starts just before it.
  lastFault() {
    const faults = [...this.film.marks.values()].filter((mark) => mark.tag === "fault" && mark.t >= this.film.start).map((mark) => mark.t);
    return faults.length ? Math.max(...faults) : this.film.end - 10;
  }

  halt() {
    clearInterval(this.timer);
    this.timer = 0;
    this.pace = this.speed;
    this.draw();
  }

  step() {
    const from = this.t;
    const before = this.film.at(from); // look it up again: old frames may have been trimmed since the last step
    this.t += (STEP_MS / 1000) * this.pace;
    const waiting = this.film.frames.slice(before + 1, this.film.at(this.t) + 1).find((frame) => frame.waits || (frame.is_stop && !this.isContinuous));
    if (waiting) {
      this.halt();
      return this.seek(waiting.t);
    }
    this.t = Math.min(this.t, this.film.end);
    this.index = this.film.at(this.t);
    const frames = this.film.frames.slice(before + 1, this.index + 1);
    // Each message plays at its own time, which is slightly earlier than that of the frame that reports it.
    const near = this.film.frames.slice(before, this.film.at(this.t + 1.2) + 1);
    const pulses = near.flatMap((frame) => frame.pulses ?? []).filter((pulse) => pulse[4] > from && pulse[4] <= this.t);
    const changed = this.film.isUnrecorded(from) !== this.isUnrecorded || frames.some((frame) => frame.picture || frame.ring || frame.motion);
    if (changed || pulses.length || this.recorded)
      this.show(changed ? this.film.last(this.index, "picture") : null, changed ? this.film.last(this.index, "ring") : null, pulses, this.pace < 1);
    if (this.t < Math.min(this.film.end, this.until)) return this.draw();
    if (this.recorded) this.halt();
    else this.live();
  }

  get isUnrecorded() {
    return this.t !== null && this.film.isUnrecorded(this.t);
  }

  // Describe the last marked event before the displayed time, with its delay since the latest fault.
  told() {
    const marks = [...this.film.marks.values()].filter((mark) => mark.t <= this.t + ("shownS" in mark ? 0 : 0.05)).sort((a, b) => a.t - b.t || a.timeS - b.timeS);
    const last = marks[marks.length - 1];
    if (!last || last.t < this.film.start) return "";
    const fault = marks.filter((mark) => mark.tag === "fault").pop();
    if (fault && fault !== last) return `${(last.timeS - fault.timeS).toFixed(1)} s after "${fault.mark}": ${last.text}`;
    // A fault that has struck several nodes has a line for each, and only its mark names them all.
    const isShared = fault && marks.some((mark) => mark.mark === last.mark && mark.t === last.t && mark !== last);
    return isShared ? last.mark : last.text;
  }

  // Return the position of the slider's thumb, from 0 to 1000.
  place() {
    const { start, end } = this.film;
    const t = this.t ?? this.pastS;
    return t === null ? 1000 : ((t - start) / (end - start || 1)) * 1000;
  }

  // Return the play button's text and its accessible name.
  playLabel() {
    if (!this.recorded) return this.timer ? ["❚❚", "Pause playback"] : ["▶", "Replay the latest fault in slow motion"];
    if (this.timer) return ["Pause", "Pause"];
    if (this.isAtCaption) return ["Continue", "Continue"];
    return this.t >= this.film.end ? ["Replay", "Replay"] : ["Play", "Play"];
  }

  draw() {
    const { start, end } = this.film;
    const length = end - start || 1;
    const t = this.t ?? this.pastS ?? end;
    const isLive = this.t === null && this.pastS === null;
    if (document.activeElement !== this.range || this.timer || this.t === null) this.range.value = this.place();
    const position = this.recorded ? `${this.film.at(t) + 1} / ${this.film.frames.length}` : clockOf(t);
    put(this.range, { "aria-valuetext": isLive ? "live" : position });
    say(this.clock, isLive ? "now" : position);
    say(this.caption, this.t === null ? "" : this.told());
    const [label, about] = this.playLabel();
    say(this.playButton, label);
    put(this.playButton, { "aria-label": about });
    say(this.speedButton, this.pace >= 1 ? `${this.pace}×` : `1/${Math.round(1 / this.pace)} speed`);
    this.liveButton.disabled = !this.recorded && isLive;
    put(this.element, { "data-live": this.t === null });
    this.onDraw?.();
    const spots = this.spots(start, length);
    const text = JSON.stringify(spots);
    if (text === this.dotText) return;
    this.dotText = text;
    const old = this.spotted;
    this.spotted = new Map();
    for (const { id, place, tag, all, t } of spots) {
      const dot = old.get(id) ?? html("button", { class: "gs-dot", tabindex: -1 });
      old.delete(id);
      put(dot, { "data-tag": tag, style: `left: ${(100 * place).toFixed(1)}%`, title: all.join("; "), "aria-label": all.join("; ") });
      dot.onclick = () => this.seek(t);
      if (!dot.isConnected) this.dots.append(dot);
      this.spotted.set(id, dot);
    }
    for (const dot of old.values()) dot.remove();
    this.drawLabels(spots);
  }

  // Draw as many labels above the markers as fit. Faults and joins come first, and the newest of them.
  drawLabels(spots) {
    const wide = this.labels.clientWidth || 1;
    const letter = 0.6 * parseFloat(getComputedStyle(this.labels).fontSize);
    const taken = [];
    const labels = [];
    for (const spot of [...spots.filter(({ tag }) => tag === "fault").reverse(), ...spots.filter(({ tag }) => tag !== "fault")]) {
      const width = letter * (spot.mark.length + 2);
      const start = Math.max(0, spot.place * wide - 4);
      const left = Math.min(start, wide - width);
      // At the end of the bar, a label is moved to the left, where it would seem to name the markers below it.
      const covers = (other) => other !== spot && left <= other.place * wide && other.place < spot.place;
      if (left === wide - width && spots.some(covers) && spot.place * wide < wide - 8) continue;
      if (width > wide || taken.some(([a, b]) => left < b && left + width > a)) continue;
      taken.push([left, left + width]);
      // The width is a generous estimate, so the browser moves a label to the left only as far as its text needs.
      labels.push(html("span", { "data-tag": spot.tag, style: `left: ${px(start)}px; translate: min(0px, ${px(wide - start)}px - 100%)` }, spot.mark));
    }
    this.labels.replaceChildren(...labels);
  }

  // Return the markers on the bar. Events at nearly the same time share one marker, named after the latest fault among them.
  spots(start, length) {
    const spots = [];
    const marks = [...this.film.marks].filter(([, mark]) => mark.t >= start).sort(([, a], [, b]) => a.t - b.t);
    for (const [id, { t, timeS, mark, text, tag }] of marks.slice(-MARKS_MAX)) {
      const place = Number(Math.min((t - start) / length, 1).toFixed(3));
      const last = spots[spots.length - 1];
      const words = `${clockOf(timeS)} ${text}`;
      if (!last || place - last.place > 0.015) spots.push({ id, place, t, tag, mark, all: [words] });
      else {
        last.all.push(words);
        if (tag === "fault") Object.assign(last, { tag, mark, t });
      }
    }
    return spots;
  }
}
