// What JupyterLite's pages with notebooks need for a course.
//
// Says what to do when a cell does not end: it may be an endless loop, or Python has run out of memory or of stack.
// Python runs beside the page, so the page still answers, and the text of the notebook is safe.
// It also says why Python did not start, asks the browser to keep the student's work, and offers corrected notebooks and
// those that the student has saved under a former number.
import { underOtherNumbers } from "./renumbering.js";
import { guardSaves } from "./saving.js";
import { watchStart } from "./start.js";

const AFTER_MS = 20_000;
const LOADING = "Python is loading.";

const style = document.createElement("style");
// The spinner is drawn sixty times a second, and takes as much of a small processor as Python's start.
style.textContent = `
  #gs-busy { position: fixed; inset: auto 0 0; padding: 8px 16px; z-index: 100; font: 15px/1.5 system-ui, sans-serif;
    color: #1f2933; background: #fff4d6; border-top: 1px solid #d9a514; }
  #gs-busy button { font: inherit; padding: 6px 12px; margin: 0 6px; cursor: pointer; }
  [data-jp-item-name="hand-in"] { outline: 1px solid currentColor; border-radius: 3px; }
  .jp-KernelStatus-spinner { animation: none !important; }`;
const note = document.createElement("div");
note.id = "gs-busy";
note.setAttribute("role", "status");
const stuck = document.createElement("span");
stuck.append(
  "This cell takes long. If it never ends, or Python has crashed:",
  Object.assign(document.createElement("button"), { textContent: "Start Python again", onclick: restart }),
  "Your text stays.",
);
const loading = Object.assign(document.createElement("span"), { textContent: LOADING });
const started = watchStart((why) => (loading.textContent = `Python has not started. ${why}`));
const corrected = Object.assign(document.createElement("span"), { id: "gs-corrected", hidden: true });
corrected.append(
  "This notebook has been corrected since you began. Your version stays as it is.",
  Object.assign(document.createElement("button"), { textContent: "Open the corrected notebook", onclick: openCorrected }),
  Object.assign(document.createElement("button"), { textContent: "Not now", onclick: () => corrections.delete(context()) }),
);
const copied = Object.assign(document.createElement("span"), { id: "gs-copied", hidden: true });
copied.append(
  "Another tab has changed this notebook, and you now see its version. Your changes in this tab are kept in a copy.",
  Object.assign(document.createElement("button"), { textContent: "Open the copy", onclick: openCopy }),
  Object.assign(document.createElement("button"), { textContent: "Not now", onclick: () => (copied.hidden = true) }),
);
const renumbered = Object.assign(document.createElement("span"), { id: "gs-renumbered", hidden: true });
renumbered.append(
  "This notebook had another number when you saved it in this browser.",
  Object.assign(document.createElement("button"), { textContent: "Open your version", onclick: openFormer }),
  Object.assign(document.createElement("button"), { textContent: "Not now", onclick: () => formerPaths.delete(context()) }),
);
note.append(stuck, loading, corrected, copied, renumbered);
document.head.append(style);
document.body.append(note);

const busySince = new WeakMap();

function session() {
  return window.jupyterapp?.shell.currentWidget?.sessionContext;
}

function context() {
  return window.jupyterapp?.shell.currentWidget?.context;
}

function restart() {
  busySince.set(session(), 0);
  session().restartKernel();
}

// Python is idle for a moment after each cell: "Run all" may take long without a cell that does.
function observe(session) {
  if (!session || busySince.has(session)) return;
  busySince.set(session, session.session?.kernel?.status === "busy" ? Date.now() : 0);
  session.statusChanged.connect((_, status) => busySince.set(session, status === "busy" ? Date.now() : 0));
  // A cell that reports its progress, as the grader does, is not stuck.
  session.iopubMessage.connect((_, { content }) => content.metadata?.gostore_progress && busySince.get(session) && busySince.set(session, Date.now()));
}

let copyPath = "";

function tellOfCopy(path) {
  copyPath = path;
  copied.hidden = false;
}

function openCopy() {
  copied.hidden = true;
  window.jupyterapp.commands.execute("docmanager:open", { path: copyPath });
}

// Without this, a browser may delete the site's data when its disk is short. It may also refuse, so notebooks warn of it.
navigator.storage?.persist?.();

// JupyterLite names a downloaded file after its whole path, which would double the name of a lab.
document.addEventListener("click", ({ target }) => target.download && (target.download = target.download.split("/").pop()), true);

// A notebook that was saved in this browser hides the one on the site, even after a teacher has corrected that.
const compared = new WeakSet();
const corrections = new WeakMap(); // context -> the site's notebook
const formerPaths = new WeakMap(); // context -> the student's version under a former number

async function compare(context) {
  if (!context?.path.endsWith(".ipynb") || !context.isReady || compared.has(context)) return;
  compared.add(context);
  const answer = await fetch(new URL(`../files/${context.path}`, import.meta.url), { cache: "no-cache" });
  const book = answer.ok && (await answer.json().catch(() => null)); // the student may have created this notebook
  if (book && book.metadata?.gostore_edition !== context.model.getMetadata("gostore_edition")) corrections.set(context, book);
  const [former] = book ? await underOtherNumbers(context.path) : [];
  if (former) formerPaths.set(context, former);
}

function openFormer() {
  const path = formerPaths.get(context());
  formerPaths.delete(context());
  window.jupyterapp.commands.execute("docmanager:open", { path });
}

async function openCorrected() {
  const { commands, serviceManager: { contents } } = window.jupyterapp;
  const content = corrections.get(context());
  const path = context().path.replace(/\.ipynb$/, `_corrected_${content.metadata.gostore_edition.slice(0, 4)}.ipynb`);
  corrections.delete(context());
  const exists = await contents.get(path, { content: false }).then(() => true, () => false);
  if (!exists) await contents.save(path, { type: "notebook", format: "json", content });
  commands.execute("docmanager:open", { path });
}

setInterval(() => {
  for (const widget of window.jupyterapp?.shell.widgets("main") ?? []) guardSaves(widget.context, tellOfCopy);
  observe(session());
  const status = session()?.session?.kernel?.status;
  const since = busySince.get(session());
  stuck.hidden = !since || Date.now() - since < AFTER_MS;
  const runs = status === "idle" || status === "busy";
  if (runs) {
    started.succeed();
    loading.textContent = LOADING;
  }
  loading.hidden = runs || (context() && !context().path.endsWith(".ipynb"));
  compare(context());
  corrected.hidden = !corrections.has(context()) || !stuck.hidden || !loading.hidden;
  renumbered.hidden = !formerPaths.has(context()) || !stuck.hidden || !loading.hidden;
  note.hidden = [...note.children].every((part) => part.hidden);
}, 1000);
