// -- lecture demos ("scenes"): the kernel runs them, the audience predicts the outcome, and a key press continues
//
// Every live picture carries the running demo's state as `scene` and the available demos as `scenes`. Page Down
// continues a demo, because a presenter's remote control sends that key.

const GO_ON = ["ArrowRight", "PageDown", " ", "Enter"];
const FILM_MAX_S = 15; // maximum duration, in seconds, of the playback that precedes the answer
const WAITING = ["pause", "end", "failed"];

class Scenes {
  constructor(send, bar) {
    this.send = (what, more = {}) => send({ type: "scene", do: what, ...more });
    this.bar = bar;
    this.menu = html("div", { class: "gs-scene-menu", hidden: "", role: "group", "aria-label": "Scenes" });
    this.title = html("span", { class: "gs-scene-title" });
    this.question = html("b", {});
    this.choices = html("ol", { class: "gs-choices" });
    this.text = html("p", { "aria-live": "polite" });
    this.next = html("button", { class: "gs-button" }, "Continue →");
    this.next.addEventListener("click", () => this.goOn());
    this.quit = html("button", { class: "gs-button gs-close", "aria-label": "End the scene", title: "End the scene" }, "×");
    this.quit.addEventListener("click", () => this.send("close"));
    const head = html("div", { class: "gs-row" }, this.title, this.quit);
    this.element = html("section", { class: "gs-scene", hidden: "", tabindex: -1, "aria-label": "Scene" }, head, this.question, this.choices, this.text, this.next);
  }

  // Show or hide the menu of demos.
  toggle() {
    this.menu.hidden = !this.menu.hidden;
    if (!this.menu.hidden) this.menu.querySelector("button")?.focus({ preventScroll: true });
  }

  apply(picture) {
    const titles = picture.scenes ?? [];
    if (titles.join() !== this.titles) {
      this.titles = titles.join();
      this.menu.replaceChildren(...titles.map((title, i) => {
        const found = html("button", { class: "gs-button" }, `${i + 1}  ${title}`);
        found.addEventListener("click", () => {
          this.menu.hidden = true;
          this.send("start", { title });
        });
        return found;
      }));
    }
    this.draw(picture.scene ?? null);
  }

  draw(scene) {
    const before = this.scene;
    this.scene = scene;
    this.element.hidden = !scene;
    // Reveal the outcome only when playback has caught up with it.
    const early = scene?.step === "end" && this.bar.t !== null;
    const step = early ? "act" : scene?.step;
    this.open = ["act", "pause"].includes(step); // the audience has chosen, and the answer is not revealed yet
    if (!scene) return;
    put(this.element, { "data-step": step });
    say(this.title, scene.title);
    say(this.question, scene.question);
    say(this.text, early ? "" : scene.text);
    this.next.hidden = !WAITING.includes(step);
    const marks = JSON.stringify([scene.choices, scene.chosen, early ? -1 : scene.right, step === "ask"]);
    if (marks !== this.marks) {
      this.marks = marks;
      this.choices.replaceChildren(...scene.choices.map((choice, i) => {
        const mark = !early && scene.right === i ? "right" : scene.chosen === i ? "chosen" : "";
        const words = { right: scene.chosen === i ? " ✓ as predicted" : " ✓", chosen: step === "end" ? " ✗" : " ← audience's answer" }[mark] ?? "";
        const found = html("button", { class: "gs-button", "data-mark": mark }, `${i + 1}  ${choice}${words}`);
        found.disabled = step !== "ask";
        found.addEventListener("click", () => this.send("choose", { choice: i }));
        return html("li", {}, found);
      }));
    }
    if (before?.step === scene.step && before?.title === scene.title) return;
    if (scene.step === "pause") {
      this.bar.halt();
      this.bar.seek(scene.t);
    }
    this.element.focus({ preventScroll: true });
  }

  goOn() {
    if (this.scene?.step === "pause") this.bar.play(FILM_MAX_S);
    this.send(this.scene?.step === "pause" ? "next" : "close");
  }

  // Handle a key press, and return whether it was meant for the demo.
  key(event) {
    if (!this.menu.hidden && /^[1-9]$/.test(event.key)) this.menu.children[event.key - 1]?.click();
    else if (!this.scene) return false;
    else if (this.scene.step === "ask" && /^[1-9]$/.test(event.key)) this.choices.children[event.key - 1]?.firstChild.click();
    else if (!this.next.hidden && GO_ON.includes(event.key) && !event.target.matches("button, input, select")) this.goOn();
    else return false;
    event.preventDefault();
    return true;
  }
}
