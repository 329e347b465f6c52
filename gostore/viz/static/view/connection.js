// -- a widget's connection to its kernel

/** The connection of each widget by its `place`: the ipywidgets `model`, and whether its state `isOutdated`. */
const CONNECTIONS = new Map();
const WIDGET_OUTPUT = "application/vnd.jupyter.widget-view+json";
const MODEL_POLL_MS = 100; // the interval at which ipywidgets looks for an output's model

// Tell the kernel that the widget has loaded. Never await this in `initialize`, because it waits for that function.
async function connect(proxy) {
  const model = proxy.widget_manager && proxy.set({}); // Backbone returns the model behind anywidget's proxy
  if (!model) return proxy.send({ type: "loaded", is_late: false });
  const connection = { model, isOutdated: false };
  CONNECTIONS.set(proxy.get("place"), connection);
  afterRestoring(model.widget_manager, () => redrawBoxesOf(model));
  try {
    await model._handle_comm_msg?.({ content: { data: {} } });
  } catch {
    if (model.comm) revive(connection);
  }
  if (model.comm) proxy.send({ type: "loaded", is_late: connection.isOutdated });
}

// anywidget rejects every message to a widget that has taken more than 2 s to load, and has no public way to detect or
// undo that. Its base class handles them instead. The kernel repeats the state that was missed (widget_base.py).
function revive(connection) {
  const { model } = connection;
  const handle = Object.getPrototypeOf(Object.getPrototypeOf(model))._handle_comm_msg.bind(model);
  const newer = {}; // another thread's update may overtake the repeated state
  connection.isOutdated = true;
  model.comm.on_msg((message) => {
    if (!connection.isOutdated) return handle(message);
    const { state, content } = message.content.data;
    Object.assign(newer, state);
    if (content?.type !== "state") return handle(message);
    connection.isOutdated = false;
    return handle({ content: { data: { method: "update", state: { ...content.state, ...newer } } } });
  });
}

// Call a function once JupyterLab has restored its widgets, and each output has had its last look for them.
function afterRestoring(manager, action) {
  const schedule = () => {
    manager.restored.disconnect(schedule);
    setTimeout(action, MODEL_POLL_MS);
  };
  if (manager.restoredStatus) schedule();
  else manager.restored?.connect(schedule);
}

// After a reload, ipywidgets looks for an output's model for 2 s. If the models arrive just after its last look, an
// HBox says "model not found" for good. Our own outputs do not depend on that search.
async function redrawBoxesOf(model) {
  const manager = model.widget_manager;
  const holdsModel = (widget) => widget === model || widget?.get?.("children")?.some?.(holdsModel);
  for (const cell of Array.from(manager.context?.model.cells ?? [])) {
    for (let index = 0; index < (cell?.outputs?.length ?? 0); index++) {
      const output = cell.outputs.get(index);
      const id = output.data[WIDGET_OUTPUT]?.model_id;
      if (!id || !output.trusted || !manager.has_model?.(id)) continue;
      const box = await manager.get_model(id);
      if (holdsModel(box) && !Object.keys(box.views ?? {}).length) output.setData({});
    }
  }
}

function isOutdated(proxy) {
  return Boolean(CONNECTIONS.get(proxy.get("place"))?.isOutdated);
}

// Whether the kernel has closed the widget, or the widget comes from the saved state of a notebook.
function hasNoKernel(proxy) {
  const model = CONNECTIONS.get(proxy.get("place"))?.model;
  return Boolean(model) && "comm_live" in model && !model.comm;
}

// Return what the user can do about a lost connection, or "" if it is not known to be lost. Silence proves nothing,
// because the kernel may be busy.
function remedyIfDisconnected(proxy, element) {
  const model = CONNECTIONS.get(proxy.get("place"))?.model;
  if (!model) return proxy.remedy ?? "";
  const kernel = model.comm?.kernel;
  if (hasNoKernel(proxy) || kernel?.isDisposed || model.comm?.jsServicesComm?.isDisposed) return `The kernel has ended; run the cells again, down to ${cellOf(element)}.`;
  if (kernel?.connectionStatus && kernel.connectionStatus !== "connected") return "Check that Jupyter is running, and reload the page.";
  return "";
}

// Name the cell whose output has `element`. A docked view is far from its cell, so that is named by its last line.
function cellOf(element) {
  const lines = element?.querySelector(".gs-away") && element.closest(".jp-Cell")?.querySelectorAll(".cm-line");
  const last = [...(lines || [])].map((line) => line.textContent.trim()).findLast(Boolean);
  return last ? `the one that ends with “${last}”` : "this one";
}

// Return whether the kernel can be asked. If not, say so at the top of `root`. `home` is the widget's output.
function reachesKernel(proxy, root, home = root) {
  const remedy = remedyIfDisconnected(proxy, home);
  root.querySelector(":scope > .gs-disconnected")?.remove();
  if (!remedy) return true;
  const notice = Object.assign(document.createElement("p"), { className: "gs-disconnected", role: "alert", textContent: remedy });
  notice.style = "flex: none; position: sticky; top: 0; z-index: 9; margin: 0; padding: 4px 10px; color: #000; background: #ffe2a8; font-weight: 600";
  root.prepend(notice);
  return false;
}

// Call `action` when the kernel restarts or is shut down.
function onKernelEnd(proxy, action) {
  const model = CONNECTIONS.get(proxy.get("place"))?.model;
  const later = () => setTimeout(action); // the kernel disposes of its comms after these signals
  model?.on("comm_live_update", later);
  model?.comm?.kernel?.disposed?.connect(later);
}

// Return a model whose `send` first asks `mayAsk`. A report of what is in sight needs no answer, and is just dropped.
function withGuardedSend(proxy, mayAsk) {
  const send = (message) => (message.type === "sight" ? !remedyIfDisconnected(proxy) : mayAsk()) && (proxy.send(message), true);
  return new Proxy({}, { get: (_, name) => (name === "send" ? send : typeof proxy[name] === "function" ? proxy[name].bind(proxy) : proxy[name]) });
}
