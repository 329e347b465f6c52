// The entry points of a small widget, which `show(model, element)` draws wherever its cell's output appears.

function make(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children);
  return node;
}

function initialize({ model }) {
  const place = model.get("place");
  PLACES.set(place, (element) => show(model, element));
  for (const element of document.querySelectorAll("gostore-view")) if (element.dataset.view === place) show(model, element);
  return () => PLACES.delete(place);
}

export default { initialize, render: ({ model, el }) => show(model, besideOthers(el)) };
