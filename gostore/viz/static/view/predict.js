// A multiple-choice question that shows the result once an answer is chosen. Concatenated with places.js and small.js.

function draw(model, element) {
  const [question, choices, chosen, right] = ["question", "choices", "chosen", "right"].map((name) => model.get(name));
  const root = document.createElement("div");
  root.className = "gs-predict";
  root.dataset.skipped = Boolean(model.get("skipped"));
  const title = document.createElement("p");
  title.id = `gs-${model.get("place")}`;
  title.textContent = question;
  const list = document.createElement("div");
  list.setAttribute("role", "group");
  list.setAttribute("aria-labelledby", title.id);
  choices.forEach((choice, i) => {
    const button = document.createElement("button");
    button.textContent = choice;
    button.disabled = chosen >= 0;
    const marks = [chosen === i && MARKS[0], right === i && MARKS[1]].filter(Boolean).join(", ");
    if (marks) {
      const note = document.createElement("b");
      note.textContent = ` ${marks}`;
      button.append(note);
      button.dataset.mark = right === i ? "right" : "chosen";
    }
    button.addEventListener("click", () => {
      if (!reachesKernel(model, element)) return;
      for (const one of list.children) one.disabled = true;
      button.append(" …");
      model.send({ type: "choose", choice });
    });
    list.append(button);
  });
  const outcome = document.createElement("div");
  outcome.setAttribute("aria-live", "polite");
  outcome.innerHTML = model.get("outcome"); // trusted like any other cell output from the kernel
  root.append(title, list, outcome);
  element.replaceChildren(root);
}

function show(model, element) {
  draw(model, element);
  const again = () => draw(model, element);
  for (const name of ["chosen", "right", "outcome", "skipped"]) model.on(`change:${name}`, again);
}
