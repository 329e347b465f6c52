// The entry points of a small widget, which `show(model, element)` draws wherever its cell's output appears.

function make(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children);
  return node;
}

function initialize({ model }) {
  connect(model);
  return claimPlace(model.get("place"), (element) => show(model, element));
}

export default { initialize, render: ({ model, el }) => show(model, besideOthers(el)) };
