// Saves a document so that no text is lost, also if it is open in several tabs.
//
// JupyterLab compares only times, and then offers to overwrite the file, which the next Shift+Enter confirms. Here, each
// tab remembers the text that it has last read or written. If the stored text differs from that, another tab has changed
// it, and it always stays: this tab loads it, after it has saved any changes of its own as a copy.

const DOWNLOAD_MS = 60_000;
const guards = new WeakMap(); // context -> its SaveGuard

// Return what a student has typed. Outputs do not count, as running a cell loses nothing.
function textOf(content) {
  if (typeof content === "string") return content;
  return JSON.stringify(content.cells.map((cell) => [cell.cell_type, [cell.source].flat().join("")]));
}

class SaveGuard {
  constructor(context, tell) {
    this.context = context;
    this.tell = tell;
    this.contents = window.jupyterapp.serviceManager.contents;
    this.known = context.model.dirty ? null : textOf(this.own());
    this.last = Promise.resolve();
    const save = context.save.bind(context);
    context.save = () => this.inTurn(() => this.saveUnlessOutdated(save));
    context.download = async () => this.download();
    // A cell may freeze the page in many ways, so the text is saved as soon as one starts.
    context.sessionContext.statusChanged.connect((_, status) => status === "busy" && textOf(this.own()) !== this.known && context.save());
  }

  // JupyterLab would download the stored file, which may be another tab's version. This is the one on the screen.
  download() {
    const content = this.own();
    const file = new Blob([typeof content === "string" ? content : JSON.stringify(content, null, 1)], { type: "application/octet-stream" });
    const link = Object.assign(document.createElement("a"), { href: URL.createObjectURL(file), download: this.context.path.split("/").pop() });
    link.click();
    setTimeout(() => URL.revokeObjectURL(link.href), DOWNLOAD_MS);
  }

  own() {
    const { model, contentsModel } = this.context;
    return contentsModel.type === "notebook" ? model.toJSON() : model.toString();
  }

  // Run an action after the earlier ones of all tabs. Browsers have locks only on https and localhost.
  inTurn(action) {
    const locked = () => (navigator.locks ? navigator.locks.request("gostore-saving", action) : action());
    return (this.last = this.last.catch(() => {}).then(locked));
  }

  async saveUnlessOutdated(save) {
    if (await this.loadNewer()) return;
    this.context.lastModifiedCheckMargin = Infinity; // another tab may have saved outputs
    await save();
    this.known = textOf((await this.stored()).content);
  }

  stored() {
    const { path, contentsModel } = this.context;
    return this.contents.get(path, { type: contentsModel.type, content: true }).catch(() => null); // it may be deleted
  }

  // Load the stored text if another tab has changed it, and return whether that was so.
  async loadNewer() {
    const stored = await this.stored();
    if (!stored) return false;
    const text = textOf(stored.content);
    const content = this.own();
    if (this.known === null || text === textOf(content)) this.known = text;
    if (text === this.known) return false;
    if (textOf(content) !== this.known) await this.keepCopy(stored, content);
    const replaced = await this.revert();
    this.known = text;
    if (textOf(replaced) !== textOf(content)) await this.keepCopy(stored, replaced); // typed while the text was loading
    return true;
  }

  // Load the stored text, and return what the document had at the instant when that replaced it.
  async revert() {
    const { model, contentsModel } = this.context;
    const method = contentsModel.type === "notebook" ? "fromJSON" : "fromString";
    const load = model[method].bind(model);
    let replaced = this.own();
    model[method] = (value) => {
      replaced = this.own();
      load(value);
    };
    await this.context.revert().finally(() => delete model[method]);
    return replaced;
  }

  async keepCopy({ path, type, format }, content) {
    const time = new Date().toISOString().slice(0, 23).replace(/\D/g, "");
    const copy = path.replace(/(\.\w+)?$/, `_copy_${time}$1`);
    await this.contents.save(copy, { type, format, content });
    this.tell(copy);
  }
}

// Protect the saves of an open document. `tell` gets the path of each copy that is made.
export function guardSaves(context, tell) {
  if (context?.isReady && !guards.has(context)) guards.set(context, new SaveGuard(context, tell));
}

// A tab that is left saves its changes, and tells the others. So two tabs rarely have different changes.
const channel = new BroadcastChannel("gostore-saved");
const openContexts = () => [...(window.jupyterapp?.shell.widgets("main") ?? [])].map((widget) => widget.context);

function catchUp() {
  for (const guard of openContexts().map((context) => guards.get(context))) guard?.inTurn(() => guard.loadNewer());
}

async function leave() {
  for (const context of openContexts()) if (guards.has(context) && context.model.dirty) await context.save();
  channel.postMessage("");
}

channel.onmessage = catchUp;
window.addEventListener("focus", catchUp);
window.addEventListener("blur", leave);
