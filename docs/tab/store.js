// The first page: replaces the still picture by the live view of a store that runs in a worker.
import { watchStart } from "./start.js";
import view from "./view.js";

const status = document.getElementById("status");
const [state, handlers] = [{}, {}];
const tell = (name, value) => (handlers[name] ?? []).forEach((handler) => handler(value));
const fail = (why) => {
  status.textContent = `The store could not start. ${why}`;
  status.className = "failed";
};
const started = watchStart(fail);
const worker = new Worker(new URL("store_worker.js", import.meta.url), { type: "module" });
const model = {
  get: (name) => state[name],
  on: (name, handler) => (handlers[name] ??= []).push(handler),
  off: (name, handler) => (handlers[name] = handlers[name].filter((other) => other !== handler)),
  send: (content) => worker.postMessage(content),
};

worker.onerror = (event) => started.fail(event.message ?? "The browser could not run static/store_worker.js.");
worker.onmessage = ({ data: { traits, message, error } }) => {
  if (error) return started.fail(error);
  const shown = state.picture && state.ring;
  for (const [name, value] of Object.entries(traits ?? {})) {
    state[name] = value;
    tell(`change:${name}`, value);
  }
  if (message) tell("msg:custom", message);
  if (!shown && state.picture && state.ring) {
    started.succeed();
    const place = document.getElementById("store");
    place.replaceChildren();
    view.render({ model, el: place });
  }
};
