// The step-by-step player of a recorded run. Concatenated with places.js, cards.js and small.js.

function show(model, element) {
  const frames = model.get("frames");
  const names = model.get("names");
  const cards = new Cards(names);
  const says = make("p", { class: "gs-says", "aria-live": "polite" });
  const clock = make("span", { class: "gs-clock" });
  const button = (words, title) => make("button", { title }, words);
  const [back, play, next] = [button("◀ Back", "Left arrow"), button("▶ Play", "Space"), button("Next ▶", "Right arrow")];
  const range = make("input", { type: "range", min: 0, max: frames.length - 1, value: 0, "aria-label": "Step" });
  const controls = make("div", { class: "gs-controls" }, back, play, next, range, clock);
  const root = make("div", { class: "gs-steps", tabindex: 0 }, make("h3", {}, model.get("title")), controls, says, cards.element);
  element.replaceChildren(root);

  // Compute the nodes' full state after each step, because a frame holds only its changes.
  const after = [];
  for (const frame of frames) {
    const nodes = { ...(after[after.length - 1] ?? Object.fromEntries(names.map((name) => [name, { state: "", attributes: [] }]))) };
    for (const [name, { state, attributes }] of Object.entries(frame.nodes)) {
      const held = new Map(nodes[name]?.attributes ?? []);
      for (const [key, text] of attributes ?? []) held.set(key, text);
      nodes[name] = { state: state ?? nodes[name]?.state ?? "", attributes: [...held] };
    }
    after.push(nodes);
  }

  let at = 0;
  let playing = false;
  const draw = () => {
    cards.draw(after[at], after[at - 1] ?? after[at]);
    says.textContent = frames[at].words;
    clock.textContent = `${at + 1} of ${frames.length} · ${frames[at].time_s.toFixed(4)} s`;
    range.value = at;
    back.disabled = at === 0;
    next.disabled = at === frames.length - 1;
    play.textContent = playing ? "❚❚ Pause" : "▶ Play";
  };
  const go = async (to, flies) => {
    const before = at;
    at = Math.min(Math.max(to, 0), frames.length - 1);
    if (at === before) return false;
    const { from, node, text } = frames[at];
    if (flies) {
      says.textContent = frames[at].words;
      const here = at;
      await cards.fly(from, node, text);
      if (here !== at) return false;
    } else cards.land?.();
    draw();
    return true;
  };
  const halt = () => {
    playing = false;
    draw();
  };
  const run = async () => {
    if (playing) return halt();
    playing = true;
    if (at === frames.length - 1) at = 0;
    draw();
    while (playing && root.isConnected && (await go(at + 1, true))) await new Promise((done) => setTimeout(done, frames[at].text ? 350 : 120));
    halt();
  };
  back.addEventListener("click", () => (halt(), go(at - 1, false)));
  next.addEventListener("click", () => (halt(), go(at + 1, true)));
  play.addEventListener("click", run);
  range.addEventListener("input", () => {
    const to = Number(range.value); // read it first: halt() redraws, which resets the slider
    halt();
    go(to, false);
  });
  root.addEventListener("keydown", (event) => {
    const act = { ArrowLeft: () => back.click(), ArrowRight: () => next.click(), " ": run }[event.key];
    if (!act || (event.key === " " && event.target.tagName === "BUTTON")) return;
    event.preventDefault();
    event.stopPropagation(); // otherwise the notebook would move to another cell
    act();
  });
  const first = model.get("first");
  at = first;
  draw();
}
