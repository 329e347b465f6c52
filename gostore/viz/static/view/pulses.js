// -- the stage's pulses: animated messages, drawn on a separate canvas

extend(
  Stage,
  class {
    // Start the animations for one update. `slow` multiplies their duration during slow playback.
    tick(pulses, slow = 1) {
      const now = performance.now();
      let sight = false;
      for (const [from, to, kind, count, , service] of pulses) {
        const [a, b] = [from, to].map((id) => (this.nodes.has(id) ? id : CLIENT));
        if (a === b) continue;
        sight ||= !this.nodes.has(a) || !this.nodes.has(b);
        // A dropped message is animated on the link, but does not count towards its width.
        if (kind !== "drop") this.link(a, b).rates[KINDS.includes(kind) ? kind : "call"] += count;
        if (this.walking || this.still.matches || document.hidden || !this.width) continue;
        const key = `${a}\n${b}\n${kind}\n${service}`;
        if (now - (this.sent.get(key) ?? -Infinity) < (kind === "chunk" ? 0 : PULSE_EVERY_MS) || this.pulses.length >= PULSES_MAX) continue;
        const curve = this.curve(a, b);
        if (!curve) continue;
        this.sent.set(key, now);
        const length = Math.hypot(curve[4] - curve[0], curve[5] - curve[1]);
        // Stagger the start times over the tick, because its messages were not simultaneous.
        this.spread = (this.spread + 0.618) % 1;
        const pulse = { curve, kind, service, start: now + 100 * this.spread, lasts: slow * Math.max(300, Math.min(600, 260 + length)) };
        if (kind !== "chunk") this.pulses.push(pulse);
        // A repair takes only a moment, so its chunks travel slowly and one after another.
        else for (let i = 0; i < Math.min(count, CHUNKS_PER_PULSE); i++) this.pulses.push({ ...pulse, start: pulse.start + i * CHUNK_GAP_MS, lasts: 2 * pulse.lasts });
      }
      if (this.sent.size > SENT_MAX) this.sent.clear();
      if (sight) put(this.layers.client, { visibility: "visible" });
      // A frame at once would show next to nothing, as pulses fade in.
      if (this.pulses.length && !this.frame) this.nextFrame(this.frameMs());
    }

    frameMs() {
      return this.pulses.some((pulse) => pulse.kind !== "gossip") ? FRAME_MS : FRAME_QUIET_MS;
    }

    nextFrame(wait) {
      this.frame = setTimeout(() => requestAnimationFrame(() => this.draw()), wait);
    }

    draw() {
      const now = performance.now();
      const pen = this.pen;
      pen.clearRect(0, 0, this.width, this.height);
      this.pulses = this.pulses.filter((pulse) => now < pulse.start + pulse.lasts);
      for (const pulse of this.pulses) {
        if (now < pulse.start) continue;
        let along = (now - pulse.start) / pulse.lasts;
        pen.globalAlpha = Math.min(1, 8 * along, 6 * (1 - along));
        if (pulse.kind === "drop") along = Math.min(along * 1.6, 0.6); // a dropped message stops partway
        const [x, y] = point(pulse.curve, along, 3);
        this.shape(pulse, x, y);
      }
      pen.globalAlpha = 1;
      this.frame = 0;
      if (this.pulses.length) this.nextFrame(this.frameMs());
    }

    shape({ kind, service }, x, y) {
      const pen = this.pen;
      const symbol = MESSAGES[`${kind} ${service ?? ""}`] ?? MESSAGES["copy db"];
      const k = this.zoom * (this.data && this.tight ? 0.7 : 1);
      symbol.path ??= new Path2D(`M0 0${symbol.outline}`);
      pen.save();
      pen.transform(k, 0, 0, k, x, y);
      Object.assign(pen, { fillStyle: this.colors[symbol.fill] ?? "transparent", strokeStyle: this.colors[symbol.stroke], lineWidth: symbol.width });
      pen.fill(symbol.path);
      if (symbol.stroke !== "none") pen.stroke(symbol.path);
      pen.restore();
    }

    clear() {
      this.pulses.length = 0;
      if (this.pen) this.pen.clearRect(0, 0, this.width, this.height);
    }

    close() {
      clearTimeout(this.frame);
      clearTimeout(this.movedTimer);
    }
  },
);

// Return a point on a quadratic curve, offset `aside` pixels to its left so that opposite directions do not overlap.
function point([x1, y1, kx, ky, x2, y2], t, aside = 0) {
  const u = 1 - t;
  const x = u * u * x1 + 2 * u * t * kx + t * t * x2;
  const y = u * u * y1 + 2 * u * t * ky + t * t * y2;
  if (!aside) return [x, y];
  const dx = u * (kx - x1) + t * (x2 - kx);
  const dy = u * (ky - y1) + t * (y2 - ky);
  const length = Math.hypot(dx, dy) || 1;
  return [x + (aside * dy) / length, y - (aside * dx) / length];
}
