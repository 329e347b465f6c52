// -- the clock of a simulated cluster: play, pause, step and speed. The kernel advances the time and owns the state.

class ClockControls {
  constructor(send) {
    const command = (what, more = {}) => send({ type: "clock", do: what, ...more });
    this.toggle = html("button", { class: "gs-button gs-primary gs-clock-toggle" });
    this.toggle.addEventListener("click", () => command(this.clock.playing ? "pause" : "play"));
    this.step = html("button", { class: "gs-button gs-clock-step" }, "Step");
    this.step.addEventListener("click", () => command("step"));
    this.speed = html("select", { class: "gs-button gs-clock-speed", "aria-label": "Speed of the simulation", title: "Simulated seconds per second" });
    this.speed.addEventListener("change", () => command("speed", { speed: Number(this.speed.value) }));
    this.element = html("div", { class: "gs-sim-clock", role: "group", "aria-label": "Simulated time", hidden: "" }, this.toggle, this.step, this.speed);
  }

  apply(clock) {
    this.element.hidden = !clock;
    if (!clock || JSON.stringify(clock) === JSON.stringify(this.clock)) return;
    this.clock = clock;
    say(this.toggle, clock.playing ? "Pause" : "Play");
    put(this.toggle, { title: `${clock.playing ? "Stop the simulated time" : "Let the simulated time pass"} (key t)`, "data-playing": clock.playing });
    put(this.step, { title: `Advance by ${clock.step_s} s (key n)` });
    if (this.speed.length !== clock.speeds.length) this.speed.replaceChildren(...clock.speeds.map(() => html("option")));
    clock.speeds.forEach((speed, i) => Object.assign(this.speed[i], { value: speed, textContent: `${speed}×` }));
    this.speed.value = clock.speed;
  }

  // Return the status in the view's header as [look, words].
  static status(clock) {
    if (clock.error) return ["paused", `paused: ${clock.error}`];
    if (clock.held) return ["live", "a cell sets the time"];
    return clock.playing ? ["live", "time runs"] : ["paused", "time stands still"];
  }
}
