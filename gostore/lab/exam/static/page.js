// The page of one student: it plays executions from a table of the nodes' steps, and saves the answers to a file.
"use strict";

const STEPS_MAX = 40;
const SEPARATOR = "; ";
const IMPOSSIBLE = "impossible";

const dataOf = (id) => JSON.parse(document.getElementById(id).textContent);
const identity = dataOf("identity");
const draftKey = `gostore-exam ${identity.sheet}`;
const inputs = [...document.querySelectorAll("input")];
const statusLine = document.getElementById("status");
let isSaved = true;

function make(tag, ...children) {
  const element = document.createElement(tag);
  element.append(...children);
  return element;
}

function button(text, onClick) {
  const element = make("button", text);
  element.addEventListener("click", onClick);
  return element;
}

// Executions. The name of an arrival is "SENDER → RECEIVER MESSAGE", and that of any other step "NODE WHAT".

const isArrival = (step) => step.split(" ")[1] === "→";
const nodeOf = (step) => step.split(" ")[isArrival(step) ? 2 : 0];
const channelOf = (step) => step.split(" ", 3).join(" ");

/** Return the nodes' states, the messages in flight and each step's deliveries after `steps`. */
function run(table, steps) {
  const world = { states: { ...table.first }, inFlight: [], deliveries: [], steps };
  for (const step of steps) {
    const node = nodeOf(step);
    const [next, sent, delivered] = table.states[world.states[node]].moves[step];
    if (isArrival(step)) world.inFlight.splice(world.inFlight.indexOf(step), 1);
    world.inFlight.push(...sent);
    world.states[node] = next;
    world.deliveries.push(delivered);
  }
  return world;
}

function isEnabled(table, world, step) {
  if (!isArrival(step)) {
    const group = table.groups.find((names) => names.includes(step));
    return !world.steps.some((taken) => group.includes(taken));
  }
  const onChannel = world.inFlight.filter((message) => channelOf(message) === channelOf(step));
  return table.isFifo ? onChannel[0] === step : onChannel.includes(step);
}

// `previous` has the steps before the latest click, so that a click on "This is impossible" can be undone.
function drawGame(element, previous = []) {
  const label = element.dataset.label;
  const table = dataOf(`table-${label}`);
  const input = inputs.find((one) => one.name === label);
  const isImpossible = input.value === IMPOSSIBLE;
  const own = input.value && !isImpossible ? input.value.split(SEPARATOR) : [];
  const world = run(table, [...table.prefix, ...own]);
  const change = (steps) => {
    input.value = steps.join(SEPARATOR);
    drawGame(element, own);
    element.focus({ preventScroll: true }); // The clicked button is gone, and the keyboard should stay here.
    noteChange();
  };
  const nodes = make("div");
  nodes.className = "nodes";
  for (const [node, number] of Object.entries(world.states)) {
    const { text, moves } = table.states[number];
    const enabled = Object.keys(moves).filter((step) => own.length < STEPS_MAX && isEnabled(table, world, step));
    const buttons = enabled.map((step) => button(step, () => change([...own, step])));
    nodes.append(make("div", make("b", node), make("p", text), ...buttons));
  }
  const undo = button("Undo the last step", () => change(isImpossible ? previous : own.slice(0, -1)));
  undo.disabled = own.length === 0 && !isImpossible;
  const impossible = button("This is impossible", () => change([IMPOSSIBLE]));
  impossible.disabled = isImpossible;
  const lines = world.steps.map((step, index) => {
    const delivered = world.deliveries[index].join(", ");
    const note = [index < table.prefix.length && "given", delivered && `delivers ${delivered}`].filter(Boolean);
    return make("li", step, " ", make("small", note.length ? `(${note.join("; ")})` : ""));
  });
  const answer = isImpossible ? make("p", "Your answer: impossible") : make("ol", ...lines);
  element.tabIndex = -1;
  element.replaceChildren(nodes, undo, " ", impossible, answer);
}

// Answers

function answers() {
  const given = inputs.filter((input) => input.value.trim() && (input.type !== "radio" || input.checked));
  return Object.fromEntries(given.map((input) => [input.name, input.value]));
}

function progress() {
  const labels = new Set(inputs.map((input) => input.name));
  return `${Object.keys(answers()).length} of ${labels.size} parts are answered.`;
}

function noteChange() {
  isSaved = false;
  statusLine.textContent = `${progress()} Not saved yet.`;
  try {
    localStorage.setItem(draftKey, JSON.stringify(answers()));
  } catch {
    statusLine.textContent += " This browser keeps no draft, so do not reload the page.";
  }
}

function readDraft() {
  try {
    return JSON.parse(localStorage.getItem(draftKey)) ?? {};
  } catch {
    return {}; // The first change tells the student that there is no storage.
  }
}

function save() {
  const text = JSON.stringify({ ...identity, saved_ms: Date.now(), answers: answers() }, null, 2);
  const link = make("a");
  link.href = URL.createObjectURL(new Blob([text], { type: "application/json" }));
  link.download = `answers-${identity.sheet}.json`;
  link.click();
  isSaved = true;
  statusLine.textContent = `${progress()} Hand in ${link.download} from your downloads.`;
}

const draft = readDraft();
for (const input of inputs) {
  if (input.type === "radio") input.checked = draft[input.name] === input.value;
  else input.value = draft[input.name] ?? "";
  input.addEventListener("input", noteChange);
}
document.querySelectorAll(".game").forEach((element) => drawGame(element));
statusLine.textContent = progress();
document.getElementById("save").addEventListener("click", save);
window.addEventListener("beforeunload", (event) => isSaved || event.preventDefault());
