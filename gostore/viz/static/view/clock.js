// -- the clock of a simulated cluster: play, pause, step and speed. The kernel advances the time and owns the state.
//
// These controls take the place of those of the time bar. While the bar shows the past, they control its playback.

class ClockControls {
  constructor(send, bar) {
    const command = (what, more = {}) => {
      this.isUsed ||= this.clock.steps_by_event; // a protocol's headline needs the room of the hint to press Play
      send({ type: "clock", do: what, ...more });
    };
    this.bar = bar;
    this.toggle = html("button", { class: "gs-button gs-primary gs-clock-toggle" });
    this.toggle.addEventListener("click", () => {
      if (bar.t === null) command(this.clock.playing ? "pause" : "play");
      else bar.playButton.click();
    });
    this.step = html("button", { class: "gs-button gs-clock-step" }, "Step");
    this.step.addEventListener("click", () => {
      if (bar.t === null) command(this.clock.steps_by_event ? "event" : "step");
      else bar.skip(this.clock.step_s);
    });
    this.speed = html("select", { class: "gs-button gs-clock-speed", "aria-label": "Playback speed" });
    this.speed.addEventListener("change", () => command("speed", { speed: Number(this.speed.value) || this.speed.value }));
    this.element = html("div", { class: "gs-sim-clock", role: "group", "aria-label": "Simulated time", hidden: "" }, this.toggle, this.step, this.speed);
    bar.onDraw = () => this.drawToggle();
  }

  apply(clock) {
    this.element.hidden = !clock;
    if (!clock || JSON.stringify(clock) === JSON.stringify(this.clock)) return;
    this.clock = clock;
    this.bar.speed = Number(clock.speed) || SPEEDS[1];
    this.drawToggle();
    put(this.step, { title: `Advance ${clock.steps_by_event ? "to the next event" : `by ${clock.step_s} s`} (key n)` });
    put(this.speed, { title: `Simulated seconds per second${clock.steps_by_event ? "; auto slows down while messages are in flight" : ""}` });
    if (this.speed.length !== clock.speeds.length) this.speed.replaceChildren(...clock.speeds.map(() => html("option")));
    clock.speeds.forEach((speed, i) => Object.assign(this.speed[i], { value: speed, textContent: Number(speed) ? `${speed}×` : speed }));
    this.speed.value = clock.speed;
  }

  drawToggle() {
    if (!this.clock) return;
    const playing = this.bar.t === null ? this.clock.playing : Boolean(this.bar.timer);
    say(this.toggle, playing ? "Pause" : "Play");
    put(this.toggle, { title: `${playing ? "Pause" : "Play"} the ${this.bar.t === null ? "simulation" : "replay"} (key t)`, "data-playing": playing });
  }
}
