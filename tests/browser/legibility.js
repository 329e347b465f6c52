// Steps through the frames of the player in this page, and returns what a reader could not read in each of them.
// arguments[0] has the indexes of the frames to measure, or is null for the present picture of a live view.
// arguments[1] is the view, if the page has several.

const TEXT_PX_MIN = 10.95;
const TOLERANCE_PX = 1.5;
const view = arguments[1] ?? document.querySelector(".gs-view");

const isVisible = (element) => element.checkVisibility({ visibilityProperty: true, opacityProperty: true });
const common = (a, b, from, to) => Math.min(a[to], b[to]) - Math.max(a[from], b[from]);

// The store's lists scroll. A line that is partly in sight still counts as clipped, except beside a current step.
function isScrolledAway(element, box) {
  if (element.closest("[data-table] .gs-walk-steps li:not([data-when=now])")) return isClipped({ element, box });
  const list = element.closest("[data-table] :is(.gs-lines, .gs-events-list, .gs-detail-body)");
  return list && common(box, list.getBoundingClientRect(), "top", "bottom") < 2 * TOLERANCE_PX;
}

// Return each line of visible text, with its box on the screen.
function linesOfText() {
  const lines = [];
  const walker = document.createTreeWalker(view, NodeFilter.SHOW_TEXT);
  while (walker.nextNode()) {
    const { parentElement: element, data: text } = walker.currentNode;
    if (!text.trim() || element.closest(".gs-hidden, select, title, style") || !isVisible(element)) continue;
    const range = document.createRange();
    range.selectNodeContents(walker.currentNode);
    for (const box of range.getClientRects()) if (box.width && !isScrolledAway(element, box)) lines.push({ element, text, box });
  }
  for (const element of view.querySelectorAll("select")) {
    if (isVisible(element)) lines.push({ element, text: "a menu", box: element.getBoundingClientRect() });
  }
  return lines;
}

function isClipped({ element, box }) {
  for (let outer = element; outer !== view; outer = outer.parentElement) {
    if (getComputedStyle(outer).overflow === "visible") continue;
    const limit = outer.getBoundingClientRect();
    if (common(box, limit, "left", "right") < box.width - TOLERANCE_PX) return true;
    if (common(box, limit, "top", "bottom") < box.height - TOLERANCE_PX) return true;
  }
  return box.right > innerWidth || box.bottom > innerHeight;
}

function coversDisc({ element, box }, disc) {
  if (element.matches(".gs-name, .gs-state") && disc.parentElement.contains(element)) return false;
  const { left, top, width } = disc.getBoundingClientRect();
  const [x, y] = [left + width / 2, top + width / 2];
  const away = Math.hypot(Math.max(box.left - x, x - box.right, 0), Math.max(box.top - y, y - box.bottom, 0));
  return away < width / 2 - 2 * TOLERANCE_PX;
}

function faults() {
  const found = [];
  const lines = linesOfText();
  const discs = [...view.querySelectorAll(".gs-body")];
  lines.forEach((line, index) => {
    const { element, text, box } = line;
    const size = parseFloat(getComputedStyle(element).fontSize) * (element.getScreenCTM?.().a ?? 1);
    if (size < TEXT_PX_MIN) found.push(`small: ${text}`);
    if (isClipped(line)) found.push(`clipped: ${text}`);
    const isValue = element.closest(".gs-cards, .gs-node-labels, .gs-flight, .gs-color-key");
    if (isValue && /.…\s*$/.test(text)) found.push(`shortened: ${text}`);
    if (discs.some((disc) => coversDisc(line, disc))) found.push(`covers a node: ${text}`);
    for (const other of lines.slice(index + 1)) {
      const height = common(box, other.box, "top", "bottom");
      // The box of a line is higher than its letters.
      if (common(box, other.box, "left", "right") > TOLERANCE_PX && height > 0.25 * box.height) {
        found.push(`overlap: ${text} / ${other.text}`);
      }
    }
  });
  for (const element of [document.documentElement, ...view.querySelectorAll("section, div")]) {
    const mayScroll = element === document.documentElement || /auto|scroll/.test(getComputedStyle(element).overflowX);
    if (mayScroll && element.scrollWidth > element.clientWidth + 1) found.push(`scrolls: ${element.className}`);
  }
  return found;
}

function measure(captioned) {
  const count = Number(view.querySelector(".gs-clock").textContent.split("/")[1]);
  const found = {};
  for (let frame = 0; frame < count; frame++) {
    if (captioned.includes(frame)) {
      for (const animation of document.getAnimations()) animation.finish();
      for (const fault of faults()) found[fault] ??= frame;
    }
    view.querySelector(".gs-film-next").click();
  }
  return found;
}

const isLaidOut = new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)));
return isLaidOut.then(() => (arguments[0] ? measure(arguments[0]) : faults()));
