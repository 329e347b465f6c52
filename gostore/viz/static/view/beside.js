// -- the docked layout: the view sits next to the notebook, in a panel whose width the user can drag

const BESIDE = [320, 400]; // minimum and initial width of the panel, in pixels
const BESIDE_STEP = 40;
const CODE = 600; // minimum width of the notebook in pixels, of which its cells get about 450

// The tabs of JupyterLab's left sidebar (such as the file browser). A click on a tab collapses or expands it.
const SIDEBAR = ".jp-SideBar.jp-mod-left .lm-TabBar-tab";

function press(tab) {
  const { x, y, width, height } = tab.getBoundingClientRect();
  const at = { bubbles: true, cancelable: true, button: 0, pointerId: 1, clientX: x + width / 2, clientY: y + height / 2 };
  tab.dispatchEvent(new PointerEvent("pointerdown", at));
  document.dispatchEvent(new PointerEvent("pointerup", at));
}

class Edge {
  constructor() {
    this.width = BESIDE[1];
    this.element = html("div", { class: "gs-grip", role: "separator", tabindex: 0, "aria-orientation": "vertical", "aria-label": "Width of the view beside the notebook", "aria-valuemin": BESIDE[0] });
    this.element.addEventListener("pointerdown", (event) => {
      event.preventDefault();
      this.element.setPointerCapture(event.pointerId);
    });
    this.element.addEventListener("pointermove", (event) => {
      if (this.element.hasPointerCapture(event.pointerId)) this.show(window.innerWidth - event.clientX);
    });
    this.element.addEventListener("keydown", (event) => {
      const step = { ArrowLeft: BESIDE_STEP, ArrowRight: -BESIDE_STEP }[event.key];
      if (!step) return;
      event.preventDefault();
      this.show(this.width + step);
    });
  }

  // Collapse the sidebar if it would leave too little space for code.
  fold() {
    const open = document.querySelector(`${SIDEBAR}.lm-mod-current`);
    const taken = document.getElementById("jp-left-stack")?.getBoundingClientRect().width ?? 0;
    if (!open || !taken || window.innerWidth - this.width - taken >= CODE) return;
    this.folded = open.dataset.id;
    press(open);
  }

  unfold() {
    const tab = this.folded && document.querySelector(`${SIDEBAR}[data-id="${CSS.escape(this.folded)}"]`);
    if (tab && !document.querySelector(`${SIDEBAR}.lm-mod-current`)) press(tab);
    this.folded = null;
  }

  show(width = this.width) {
    if (!document.documentElement.classList.contains("gs-beside")) this.fold();
    this.width = Math.round(Math.max(BESIDE[0], Math.min(width, 0.7 * window.innerWidth)));
    put(this.element, { "aria-valuenow": this.width, "aria-valuemax": Math.round(0.7 * window.innerWidth) });
    document.documentElement.style.setProperty("--gs-beside", `${this.width}px`);
    document.documentElement.classList.add("gs-beside");
    window.dispatchEvent(new Event("resize")); // makes JupyterLab lay out its panels again
  }

  hide() {
    if (!document.documentElement.classList.contains("gs-beside")) return;
    document.documentElement.classList.remove("gs-beside");
    this.unfold();
    window.dispatchEvent(new Event("resize"));
  }
}
