// -- the docked layout: the view sits next to the notebook, in a panel whose width the user can drag

const BESIDE = [320, 400]; // minimum and initial width of the panel, in pixels
const BESIDE_PROTOCOL = 480; // initial width for a protocol, whose nodes have labels, if the window is wide enough
const BESIDE_STEP = 40;
const CODE = 700; // minimum width of the notebook in pixels, of which its cells get about 500

// The tabs of JupyterLab's left sidebar (such as the file browser). A click on a tab collapses or expands it.
const SIDEBAR = ".jp-SideBar.jp-mod-left .lm-TabBar-tab";

function press(tab) {
  const { x, y, width, height } = tab.getBoundingClientRect();
  const at = { bubbles: true, cancelable: true, button: 0, pointerId: 1, clientX: x + width / 2, clientY: y + height / 2 };
  const notebook = document.activeElement?.closest(".jp-Notebook");
  tab.dispatchEvent(new PointerEvent("pointerdown", at));
  document.dispatchEvent(new PointerEvent("pointerup", at));
  // JupyterLab then moves the focus to the sidebar, or drops it, so that Shift+Enter would run no further cell.
  const restore = () => notebook && !notebook.contains(document.activeElement) && notebook.querySelector(".jp-Cell.jp-mod-active")?.focus({ preventScroll: true });
  requestAnimationFrame(() => (restore(), requestAnimationFrame(restore)));
}

const DOCK_WINDOW_MIN = 900; // a narrower window has no room for a dock, unless the user asks for it

// The page's only dock. Each widget loads its own copy of this module, so the state is global. `view` is the docked
// view, `width` its width, `dragged` the width that the user has chosen, and `folded` the sidebar tab that was collapsed for it.
const DOCK = (globalThis.gostoreDock ??= { view: null, width: BESIDE[1], dragged: null, folded: null });

class Edge {
  constructor() {
    this.element = html("div", { class: "gs-grip", role: "separator", tabindex: 0, "aria-orientation": "vertical", "aria-label": "Width of the view beside the notebook", "aria-valuemin": BESIDE[0] });
    this.element.addEventListener("pointerdown", (event) => {
      event.preventDefault();
      this.element.setPointerCapture(event.pointerId);
    });
    this.element.addEventListener("pointermove", (event) => {
      if (this.element.hasPointerCapture(event.pointerId)) this.resize(window.innerWidth - event.clientX);
    });
    this.element.addEventListener("keydown", (event) => {
      const step = { ArrowLeft: BESIDE_STEP, ArrowRight: -BESIDE_STEP }[event.key];
      if (!step) return;
      event.preventDefault();
      this.resize(DOCK.width + step);
    });
  }

  // Collapse the sidebar if it would leave too little space for code.
  fold() {
    const open = document.querySelector(`${SIDEBAR}.lm-mod-current`);
    const taken = document.getElementById("jp-left-stack")?.getBoundingClientRect().width ?? 0;
    if (!open || !taken || window.innerWidth - DOCK.width - taken >= CODE) return;
    DOCK.folded = open.dataset.id;
    press(open);
  }

  unfold() {
    const tab = DOCK.folded && document.querySelector(`${SIDEBAR}[data-id="${CSS.escape(DOCK.folded)}"]`);
    if (tab && !document.querySelector(`${SIDEBAR}.lm-mod-current`)) press(tab);
    DOCK.folded = null;
  }

  resize(width) {
    this.show(width);
    DOCK.dragged = DOCK.width;
  }

  open(isProtocol) {
    this.show(DOCK.dragged ?? (isProtocol ? Math.min(BESIDE_PROTOCOL, 0.43 * window.innerWidth) : BESIDE[1]));
  }

  // After the window's width has changed, leave the notebook its room.
  fit(isProtocol) {
    this.open(isProtocol);
    this.show(Math.min(DOCK.width, window.innerWidth - DOCK_WINDOW_MIN + BESIDE[1]));
    this.fold();
  }

  show(width) {
    DOCK.width = Math.round(Math.max(BESIDE[0], Math.min(width, 0.7 * window.innerWidth)));
    if (!document.documentElement.classList.contains("gs-beside")) this.fold();
    put(this.element, { "aria-valuenow": DOCK.width, "aria-valuemax": Math.round(0.7 * window.innerWidth) });
    document.documentElement.style.setProperty("--gs-beside", `${DOCK.width}px`);
    document.documentElement.classList.add("gs-beside");
    window.dispatchEvent(new Event("resize")); // makes JupyterLab lay out its panels again
  }

  hide() {
    document.documentElement.classList.remove("gs-beside");
    this.unfold();
    window.dispatchEvent(new Event("resize"));
  }
}
