// Finds out why Python does not start, so that a page can say so. The browser itself only logs it to the console.

const SLOW_MS = 180_000;
const FILES = ["pyodide.js", "core.js", "pyodide.asm.js", "pyodide.asm.wasm", "python_stdlib.zip", "pyodide-lock.json", "packages.bin"];
const TELL = "Tell whoever publishes this site.";

async function problemOf(name) {
  const path = `static/pyodide/${name}`;
  let answer;
  try {
    answer = await fetch(new URL(`pyodide/${name}`, import.meta.url), { method: "HEAD" });
  } catch {
    return `${path} could not be loaded. Check your connection, and reload the page.`;
  }
  if ([405, 501].includes(answer.status)) return ""; // the host does not support HEAD
  const type = answer.headers.get("Content-Type") ?? "no type";
  if (!answer.ok) return `The host answers ${answer.status} for ${path}. ${TELL}`;
  if (type.includes("html")) return `The host sends a web page in place of ${path}. ${TELL}`;
  if (name.endsWith(".js") && !/(java|ecma)script/.test(type)) return `The host sends ${path} as ${type}, not as text/javascript. ${TELL}`;
  return "";
}

async function diagnose() {
  const lacking = ["WebAssembly", "Worker", "DecompressionStream"].filter((name) => !(name in globalThis));
  if (lacking.length) return `This browser lacks ${lacking.join(" and ")}. Use a current Firefox, Chrome, Edge or Safari.`;
  return (await Promise.all(FILES.map(problemOf))).find(Boolean);
}

// Call `report(why)` if Python cannot start. The result has `succeed()`, which ends the watch, and `fail(error)`.
export function watchStart(report) {
  const diagnosis = diagnose();
  const channel = new BroadcastChannel("gostore-start"); // python.js reports its errors here
  const timer = setTimeout(() => report("It is still loading after three minutes. Wait if your connection is slow; otherwise reload the page."), SLOW_MS);
  const fail = async (error) => {
    clearTimeout(timer);
    report((await diagnosis) ?? `${error} Reload the page; if that does not help, try another browser.`);
  };
  const succeed = () => {
    clearTimeout(timer);
    channel.close();
    report = () => {};
  };
  channel.onmessage = ({ data }) => fail(data);
  diagnosis.then((why) => why && fail());
  return { succeed, fail };
}
