// The front end of the watcher in regrade_on_change.py. The report has the placeholders of a table and a debugger.

function show(model, element) {
  const draw = () => (element.innerHTML = model.get("report")); // trusted, like any other output of the kernel
  model.on("change:report", draw);
  draw();
}
