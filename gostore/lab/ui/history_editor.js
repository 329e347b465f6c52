// The front end of the history editor in gostore/lab/ui/history_editor.py. After each move, the kernel checks the history and
// sends a new SVG. This file is concatenated with places.js and small.js of gostore/viz.

const SPAN = 12;
const STEP = 0.5;
const CLIENT = 0, BEGIN = 3, END = 4;
const endOf = (bar) => bar[END] ?? SPAN;

// Return the bars with one bar or end moved by `by`, clamped to the axis and to the client's other operations.
function moved(bars, index, end, by) {
  const bar = [...bars[index]];
  const others = bars.filter((other, i) => i !== index && other[CLIENT] === bar[CLIENT]);
  const low = Math.max(0, ...others.filter((other) => endOf(other) <= bar[BEGIN]).map(endOf));
  const high = Math.min(SPAN, ...others.filter((other) => other[BEGIN] >= endOf(bar)).map((other) => other[BEGIN]));
  const clamp = (value, from, to) => Math.min(Math.max(value, from), to);
  if (end === "begin") bar[BEGIN] = clamp(bar[BEGIN] + by, low, endOf(bar) - STEP);
  else if (end === "end") bar[END] = clamp(bar[END] + by, bar[BEGIN] + STEP, high);
  else {
    const shift = clamp(by, low - bar[BEGIN], bar[END] === null ? SPAN - STEP - bar[BEGIN] : high - bar[END]);
    bar[BEGIN] += shift;
    if (bar[END] !== null) bar[END] += shift;
  }
  return bars.map((other, i) => (i === index ? bar : other));
}

function show(model, element) {
  const root = document.createElement("div");
  root.className = "gs-bars";
  element.replaceChildren(root);
  let drag = null;
  let changed = false;
  const settle = () => {
    drag = null;
    if (!changed) return;
    changed = false;
    model.set("settled", model.get("settled") + 1);
    model.save_changes();
  };
  const draw = () => {
    const focused = root.contains(document.activeElement) ? document.activeElement.dataset.focus : undefined;
    root.innerHTML = model.get("svg");
    if (focused !== undefined) root.querySelector(`[data-focus="${focused}"]`)?.focus();
  };
  const set = (bars) => {
    if (JSON.stringify(bars) === JSON.stringify(model.get("drawn")) || !reachesKernel(model, element)) return;
    changed = true;
    model.set("drawn", bars);
    model.save_changes();
  };
  // The SVG is replaced during a drag, so the listeners are on the root element.
  root.addEventListener("pointerdown", (event) => {
    const bar = event.target.dataset?.bar;
    if (bar === undefined) return;
    const svg = root.querySelector("svg");
    const unit = (Number(svg.dataset.unit) * svg.getBoundingClientRect().width) / svg.viewBox.baseVal.width;
    drag = { index: Number(bar), end: event.target.dataset.end, from: event.clientX, unit, bars: model.get("drawn") };
    root.setPointerCapture(event.pointerId);
  });
  root.addEventListener("pointermove", (event) => {
    if (!drag) return;
    const by = Math.round((event.clientX - drag.from) / drag.unit / STEP) * STEP;
    set(moved(drag.bars, drag.index, drag.end, by));
  });
  for (const name of ["pointerup", "pointercancel"]) root.addEventListener(name, settle);
  root.addEventListener("keydown", (event) => {
    const by = { ArrowLeft: -STEP, ArrowRight: STEP }[event.key];
    const index = event.target.dataset?.focus;
    if (by === undefined || index === undefined) return;
    event.preventDefault();
    event.stopPropagation(); // otherwise the notebook would select another cell
    set(moved(model.get("drawn"), Number(index), event.shiftKey ? "end" : undefined, by));
  });
  root.addEventListener("focusout", (event) => {
    if (!drag && event.relatedTarget && !root.contains(event.relatedTarget)) settle();
  });
  model.on("change:svg", draw);
  draw();
}
