// -- entry points: mounting the live view in the page

function initialize({ model }) {
  connect(model);
  if (model.get("docking") && hasNoKernel(model)) return; // each output keeps its own stored picture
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
      const stop = view.start();
      view.onClose = () => (release(), stop());
    }
    view.considerDock();
  };
  const release = claimPlace(model.get("place"), mount);
  // When the kernel is gone, the view returns to its cell, keeps its last picture and reports the lost connection.
  return () => {
    release();
    for (const view of views) view.setLayout("page");
  };
}

function render({ model, el }) {
  besideOthers(el);
  const view = new View(model, el);
  const stop = view.start();
  if (window === window.top) view.considerDock(); // VS Code and Colab draw each output in a frame
  return stop;
}

// Play a saved film, whose page has no kernel.
async function showFilmPage(data, element) {
  const traits = await unpack(data);
  const [first] = decodeFrames(traits.playback.slice(0, 1));
  const plays = new URLSearchParams(location.search).has("play");
  Object.assign(traits, { picture: first.picture, ring: first.ring, autoplay: plays, continuous: plays });
  const ignore = () => {};
  element.replaceChildren();
  const view = new View({ get: (name) => traits[name], on: ignore, off: ignore, send: ignore }, element);
  view.start();
  // A link such as paxos.html#NeverSaves sets the switch of a demonstration.
  const followLink = () => view.mistakes?.set(location.hash.slice(1));
  window.addEventListener("hashchange", followLink);
  followLink();
  if (window === window.top) view.root.focus(); // in a frame, this would scroll the surrounding page
}

export default { initialize, render };
