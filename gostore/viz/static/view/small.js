// The entry points of a small widget, which `show(model, element)` draws wherever its cell's output appears.

function make(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children);
  return node;
}

// Return the nodes of a text, with the parts in backticks as code.
function withCode(text) {
  return text.split(/`([^`\n]+)`/).map((part, index) => (index % 2 ? make("code", {}, part) : part));
}

function initialize({ model }) {
  connect(model);
  return claimPlace(model.get("place"), (element) => mountWidget(model, element));
}

// A widget that has lost its kernel says so at once, because what it shows no longer follows the notebook.
function mountWidget(model, element) {
  show(model, element);
  const review = () => reachesKernel(model, element.querySelector(":scope > .gd") ?? element);
  onKernelEnd(model, review);
  review();
}

export default { initialize, render: ({ model, el }) => mountWidget(model, besideOthers(el)) };
