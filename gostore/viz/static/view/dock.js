// -- which view has the dock: the newest one, for as long as its notebook is open and its cell has the output

extend(
  View,
  class {
    // Take the dock if the kernel asks for it or an older view has it. Each request is considered once.
    considerDock() {
      const docking = this.model.get("docking");
      if (!docking || docking.since_s === this.dockedSince) return;
      this.dockedSince = docking.since_s;
      if (this.picture.mode === "graph" && !docking.wanted) return; // a graph accompanies the docked view
      const isNewest = DOCK.view ? docking.since_s >= (DOCK.view.dockedSince ?? 0) : docking.wanted && window.innerWidth >= DOCK_WINDOW_MIN;
      if (isNewest && this.layout === "page") this.setLayout("beside");
    }

    enterDock() {
      const before = DOCK.view;
      DOCK.view = this;
      before?.setLayout("page");
      this.edge.open(Boolean(this.picture.motion));
      // Closing a notebook removes its panel from the page, which changes the panel's size.
      const panel = (this.panel ??= this.home.closest(".jp-MainAreaWidget"));
      this.outputs ??= this.home.closest(".jp-OutputArea");
      this.panelWatcher = new ResizeObserver(() => this.leaveIfOrphaned());
      if (panel) this.panelWatcher.observe(panel);
    }

    leaveDock() {
      this.panelWatcher?.disconnect();
      if (DOCK.view !== this) return;
      DOCK.view = null;
      this.edge.hide();
    }

    // While its cell runs again, the view keeps the dock for the view that may follow.
    leaveIfOrphaned() {
      if (this.layout !== "beside") return;
      const isRunning = this.outputs?.closest(".jp-Cell")?.querySelector(".jp-InputPrompt")?.textContent.includes("*");
      const isCleared = this.outputs && !this.outputs.contains(this.home) && !isRunning;
      if (isCleared || (this.panel && !this.panel.isConnected)) this.setLayout("page");
    }
  },
);
