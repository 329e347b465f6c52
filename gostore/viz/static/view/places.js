// -- placeholders: how a live view replaces the static image in a cell's output
//
// A cell's output holds a static image in a <gostore-view data-view=ID>. The widget's model, which the kernel opens,
// finds that element and draws the live view in it. Without a kernel (in a notebook that was reopened, shared or
// converted), there is no model and the image stays.

const PLACES = (globalThis.gostoreViews ??= new Map()); // id of a view -> function that mounts it in an element

if (!customElements.get("gostore-view"))
  customElements.define(
    "gostore-view",
    class extends HTMLElement {
      connectedCallback() {
        globalThis.gostoreViews.get(this.dataset.view)?.(this);
      }
    },
  );

// JupyterLab strips <gostore-view> from an untrusted notebook, and keeps the class of the element inside it. Such an
// element is wrapped again. An empty animation reports when one appears, which costs nothing until then.
const STRIPPED = "div[class^=gostore-place-]:not(gostore-view > *, .gostore-stand-in *)";

function restorePlace(element) {
  const place = element.className.slice("gostore-place-".length);
  if (!element.matches(STRIPPED) || !PLACES.has(place)) return;
  const wrapper = Object.assign(document.createElement("gostore-view"), { style: "display: block" });
  wrapper.dataset.view = place;
  wrapper.append(element.cloneNode(true));
  element.replaceWith(wrapper);
}

if (!document.getElementById("gostore-stripped")) {
  const rule = `@keyframes gostore-stripped {} ${STRIPPED} { animation: gostore-stripped 1ms; }`;
  document.head.append(Object.assign(document.createElement("style"), { id: "gostore-stripped", textContent: rule }));
  document.addEventListener("animationstart", (event) => event.animationName === "gostore-stripped" && restorePlace(event.target));
}

// JupyterLab ignores all keys in a view, so that they run no commands. The key that saves the notebook is exempt.
if (!globalThis.gostorePassesSave) {
  globalThis.gostorePassesSave = true;
  const passSave = (event) => {
    if (!(event.ctrlKey || event.metaKey) || event.key.toLowerCase() !== "s") return;
    for (const view of event.composedPath().filter((one) => one.matches?.(":is(.gs-view, .gd)[data-lm-suppress-shortcuts]"))) {
      delete view.dataset.lmSuppressShortcuts;
      setTimeout(() => (view.dataset.lmSuppressShortcuts = "true"));
    }
  };
  window.addEventListener("keydown", passSave, { capture: true });
}

// MathJax would typeset a user's text between two dollar signs.
const NO_FORMULAS = ["mathjax_ignore", "tex2jax_ignore"];

// Call `draw(element)` for each placeholder of the view `place`, now and whenever one appears.
function claimPlace(place, draw) {
  const mount = (element) => {
    element.classList.add(...NO_FORMULAS);
    const standIn = element.closest(".gostore-stand-in"); // another widget shows this one (../../containers.py)
    if (standIn) (standIn.closest(".jp-OutputArea-child:has(> * > .gostore-stand-in)") ?? standIn).style.display = "none";
    else draw(element);
  };
  PLACES.set(place, mount);
  for (const element of document.querySelectorAll("gostore-view")) if (element.dataset.view === place) mount(element);
  for (const element of document.querySelectorAll(STRIPPED)) restorePlace(element);
  return () => PLACES.get(place) === mount && PLACES.delete(place);
}

// In a row of widgets (HBox), an element without an explicit width would collapse. The rule is in a CSS class because
// the layout of ipywidgets clears inline styles.
const IN_A_ROW = "gostore-in-a-row";

function besideOthers(element) {
  if (!document.getElementById(IN_A_ROW)) {
    const rule = document.createElement("style");
    rule.id = IN_A_ROW;
    rule.textContent = `.${IN_A_ROW} { flex: 1 1 auto; min-width: min(480px, 50vw); }`;
    document.head.append(rule);
  }
  element.classList.add(IN_A_ROW, ...NO_FORMULAS);
  return element;
}
