// Runs the first page's store (course_store.py) beside the page, and passes the messages of its live view on.
try {
  const { loadPyodide } = await import("./pyodide/pyodide.js");
  const python = await loadPyodide({ indexURL: new URL("pyodide/", import.meta.url).href });
  const receive = python.pyimport("course_store").serve((update) => postMessage(JSON.parse(update)));
  onmessage = ({ data }) => receive(JSON.stringify(data));
} catch (error) {
  postMessage({ error: String(error.message ?? error).trim().split("\n").pop() });
}
