// The front end of the game. The kernel holds the global state; this draws a position and sends the player's choice.
// It is concatenated with places.js, cards.js and small.js from gostore/viz.

const SVG = "http://www.w3.org/2000/svg";
const KINDS = {
  double: ["2×", "deliver, and keep a copy in flight"],
  lose: ["✕", "lose it"],
  cut: ["⚡", "let it happen, but cut the power before this is saved"],
  cut_copy: ["2×⚡", "deliver, keep a copy in flight, and cut the power before this is saved"],
};
const HELP = "Tab and Enter choose · ← back · → forward · ↑ ↓ other branches · u undo";
const games = new WeakMap(); // model -> its DOM tree, which is reused when the notebook rewrites the output

function show(model, element) {
  const known = games.get(model);
  if (known) {
    const focused = known.root.contains(document.activeElement) ? document.activeElement : null;
    element.replaceChildren(known.root);
    known.root.lastChild.scrollTop = known.root.lastChild.scrollHeight;
    focused?.focus({ preventScroll: true });
    return;
  }
  const root = make("div", { class: "gs-play", tabindex: 0 });
  games.set(model, { root });
  element.replaceChildren(root);
  const cards = new Cards(model.get("names"));
  const boxes = new Map();
  for (const [name, { card }] of cards.cards) {
    const box = make("div", { class: "gs-play-options" });
    boxes.set(name, box);
    card.append(box);
  }
  const button = (words, title, act) => {
    const one = make("button", { title }, words);
    one.addEventListener("click", act);
    return one;
  };
  const send = (message) => model.send(message);
  const back = button("◀ Back", "Left arrow, or u", () => undo());
  const forward = button("Forward ▶", "Right arrow", () => redo());
  const again = button("Start again", "Forgets all branches", () => send({ type: "again" }));
  const search = button("Show me how it breaks", "Searches the orders of steps for a short failure", () => {
    note.textContent = "Searching …";
    send({ type: "search" });
  });
  const lights = make("div", { class: "gs-lights" });
  const says = make("p", { class: "gs-says", "aria-live": "polite" });
  const wrong = make("p", { class: "gs-wrong", role: "alert" });
  const note = make("p", { class: "gs-note" }, HELP);
  const tree = document.createElementNS(SVG, "svg");
  tree.classList.add("gs-tree");
  tree.setAttribute("aria-hidden", "true"); // the arrow keys offer the same navigation
  const diagram = make("div", { class: "gs-play-diagram" });
  const controls = make("div", { class: "gs-controls" }, back, forward, again, search, lights);
  const scope = make("div", { class: "gs-scope" }, ...model.get("scope").map((line) => {
    const label = line.match(/^(Not checked|Checked|No property is checked):/)?.[0] ?? "";
    return make("p", {}, make("b", {}, label), line.slice(label.length));
  }));
  root.append(make("h3", {}, model.get("title")), scope, controls, note, wrong, says, cards.element, tree, diagram);

  const view = () => model.get("view");
  const childrenOf = (number) => view().tree.flatMap(([parent], child) => (parent === number ? [child] : []));
  const last = new Map(); // position -> the child that was visited last, for redo
  const undo = () => {
    const { at, tree: positions } = view();
    if (positions[at][0] === null) return;
    last.set(positions[at][0], at);
    send({ type: "go", to: positions[at][0] });
  };
  const redo = () => {
    const children = childrenOf(view().at);
    if (children.length) send({ type: "go", to: last.get(view().at) ?? children[children.length - 1] });
  };
  const switchBranch = (by) => {
    const { at, tree: positions } = view();
    const all = childrenOf(positions[at][0]);
    if (all.length > 1) send({ type: "go", to: all[(all.indexOf(at) + by + all.length) % all.length] });
  };

  const drawOptions = () => {
    const active = document.activeElement?.dataset?.option !== undefined ? document.activeElement : null;
    const node = active?.closest("section")?.getAttribute("aria-label");
    const lines = new Map([...boxes.keys()].map((name) => [name, []]));
    const messages = new Map(); // option -> its line, to which the duplicate, drop and crash buttons are added
    const names = model.get("names");
    view().options.forEach(([nodeIndex, kind, words, off], number) => {
      const [sign, usual] = KINDS[kind] ?? [words, kind === "message" ? `deliver ${words}` : words];
      const title = view().hints[number] || usual;
      const one = make("button", { "data-option": number, "data-kind": kind, title: off || title, "aria-label": KINDS[kind] ? `${title}: ${words}` : title }, sign);
      one.disabled = Boolean(off);
      one.addEventListener("click", () => {
        // Give immediate feedback: start the animation while the kernel computes the step.
        if (names.includes(words.split(" ← ").pop()) && kind !== "lose") flying = cards.fly(words.split(" ← ").pop(), names[nodeIndex], words.slice(0, words.lastIndexOf(" ← ")));
        else if (kind === "request") flying = cards.fly(null, names[nodeIndex], words.slice(5));
        send({ type: "act", option: number });
      });
      if (KINDS[kind]) return void messages.get(`${nodeIndex} ${words}`)?.append(one);
      const line = make("div", {}, one);
      lines.get(names[nodeIndex]).push(line);
      messages.set(`${nodeIndex} ${words}`, line);
    });
    for (const [name, box] of boxes) box.replaceChildren(...lines.get(name));
    if (active) (boxes.get(node)?.querySelector("button:enabled") ?? root.querySelector("[data-option]:enabled") ?? root).focus({ preventScroll: true });
  };

  const drawTree = () => {
    const positions = view().tree;
    const lanes = [];
    let free = 0;
    positions.forEach(([parent], number) => {
      if (parent === null) return void lanes.push([0, free++]);
      const first = positions.findIndex(([other]) => other === parent) === number;
      lanes.push([lanes[parent][0] + 1, first ? lanes[parent][1] : free++]);
    });
    const wide = 20 * Math.max(...lanes.map(([x]) => x)) + 20;
    tree.setAttribute("width", wide);
    tree.setAttribute("height", 18 * free + 4);
    const parts = [];
    const at = ([x, y]) => [10 + 20 * x, 10 + 18 * y];
    positions.forEach(([parent, words, broken], number) => {
      const [x, y] = at(lanes[number]);
      if (parent !== null) {
        const [px, py] = at(lanes[parent]);
        const line = document.createElementNS(SVG, "path");
        line.setAttribute("d", `M${px} ${py}C${px + 10} ${py} ${x - 10} ${y} ${x} ${y}`);
        parts.unshift(line);
      }
      const dot = document.createElementNS(SVG, "circle");
      for (const [name, value] of Object.entries({ cx: x, cy: y, r: 5, "data-wrong": broken, "data-now": number === view().at })) dot.setAttribute(name, value);
      const title = document.createElementNS(SVG, "title");
      title.textContent = words;
      dot.append(title);
      dot.addEventListener("click", () => send({ type: "go", to: number }));
      parts.push(dot);
    });
    tree.replaceChildren(...parts);
  };

  let shown = null;
  let flying = null;
  const draw = () => {
    const now = view();
    const onward = shown !== null && now.tree[now.at][0] === shown;
    shown = now.at;
    cards.draw(now.nodes, now.before);
    if (onward && !flying) cards.fly(...now.flight);
    else if (!onward) cards.land?.();
    flying = null;
    says.textContent = now.steps ? `${now.steps}. ${now.says}` : now.says;
    wrong.textContent = now.wrong;
    note.textContent = now.note || HELP;
    lights.replaceChildren(...now.lights.map(([name, fine]) => {
      if (now.pending.includes(name)) return make("span", { "data-fine": "pending" }, `${name} (not evaluated yet)`);
      return make("span", { "data-fine": fine, title: fine ? "holds so far" : "violated" }, name);
    }));
    back.disabled = now.tree[now.at][0] === null;
    forward.disabled = !childrenOf(now.at).length;
    drawOptions();
    drawTree();
  };
  let waits = 0;
  const drawDiagram = () => {
    // Wait until the position has been painted: the diagram is large, and would delay the response to a click.
    cancelAnimationFrame(waits);
    waits = requestAnimationFrame(() => {
      setTimeout(() => {
        diagram.innerHTML = model.get("picture"); // generated by the kernel, which escapes all strings
        diagram.scrollTop = diagram.scrollHeight;
      });
    });
  };
  root.addEventListener("keydown", (event) => {
    const act = { ArrowLeft: undo, u: undo, ArrowRight: redo, ArrowUp: () => switchBranch(-1), ArrowDown: () => switchBranch(1) }[event.key];
    if (event.key !== "Tab") event.stopPropagation(); // do not trigger the notebook's keyboard shortcuts
    if (!act || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    act();
  });
  model.on("change:view", draw);
  model.on("change:picture", drawDiagram);
  draw();
  drawDiagram();
}
