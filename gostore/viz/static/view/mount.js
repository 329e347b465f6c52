// -- entry points: mounting the live view in the page

function initialize({ model }) {
  const views = []; // one for each copy of the cell's output on the page
  const mount = (element) => {
    if (views.some((one) => one.home === element)) return;
    // An updated output gets a new element. Move the existing view there, so that it keeps its state.
    let view = views.find((one) => !one.home.isConnected);
    if (view) {
      view.moveTo(element);
    }
    if (!view) {
      element.replaceChildren();
      view = new View(model, element);
      views.push(view);
      view.start();
    }
  };
  const place = model.get("place");
  PLACES.set(place, mount);
  for (const element of document.querySelectorAll("gostore-view"))
    if (element.dataset.view === place) mount(element);
  // When the kernel is gone, the view keeps its last picture and reports the lost connection.
  return () => PLACES.delete(place);
}

function render({ model, el }) {
  besideOthers(el);
  return new View(model, el).start();
}

export default { initialize, render };
