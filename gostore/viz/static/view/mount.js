// -- entry points: mounting the live view in the page

const NUMBERED = "gostore-output-"; // the class of a stored picture, before the number of its output

// The newest output gets the live view. An earlier one keeps its stored picture until the reader clicks it.
function initialize({ model }) {
  connect(model);
  if (model.get("docking") && hasNoKernel(model)) return; // each output keeps its own stored picture
  const views = new Set(); // one for each output on the page that is live
  const records = new WeakMap(); // placeholder -> the number of its output, and its stored picture
  const chosen = new Set(); // the numbers of the earlier outputs that the reader has made live
  let newest = 0;
  const isLive = (element) => !(records.get(element).number < newest) || chosen.has(records.get(element).number);

  const showRecord = (element) => {
    const { number, nodes } = records.get(element);
    const bar = html("p", { class: "gs-record" }, html("button", {}, "Show live"), " The notebook keeps this picture.");
    element.replaceChildren(bar, ...nodes);
    element.onclick = ({ target }) => {
      if (!target.matches("button, img") || !bar.isConnected) return;
      chosen.add(number);
      bar.remove();
      PLACES.get(model.get("place"))?.(element); // without the kernel, the picture says that it is not live
    };
  };
  const end = (view) => {
    views.delete(view);
    view.stop();
    view.home.replaceChildren(...records.get(view.home).nodes);
  };
  const review = () => {
    newest = Math.max(newest, model.get("_output_number") ?? 0);
    for (const view of [...views].filter((one) => one.layout === "page" && !isLive(one.home))) {
      end(view);
      showRecord(view.home);
    }
  };
  const mount = (element) => {
    if ([...views].some((one) => one.home === element)) return;
    const number = parseInt(element.querySelector(`[class^=${NUMBERED}]`)?.className.slice(NUMBERED.length));
    if (!records.has(element)) records.set(element, { number, nodes: [...element.childNodes] });
    newest = Math.max(newest, number || 0);
    if (!isLive(element)) return showRecord(element);
    // An updated output gets a new element. Move the existing view there, so that it keeps its state.
    let view = [...views].find((one) => !one.home.isConnected);
    if (view) view.moveTo(element);
    else {
      element.replaceChildren();
      views.add((view = new View(model, element)));
      view.stop = view.start();
      view.onClose = () => (release(), end(view));
    }
    if (chosen.has(records.get(element).number)) view.dockedSince = model.get("docking").since_s; // it stays here
    view.considerDock();
    review();
  };
  model.on("change:_output_number", review);
  review();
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
  view.considerDock();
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
