// node run.mjs TOOLS CHECKOUT LIBRARIES SCRIPT.py [ARGUMENTS]: runs a file with GoStore as in a browser tab, without a browser.
import { readdirSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";

const [tools, checkout, libraries, script, ...args] = process.argv.slice(2);
const { loadPyodide } = await import(pathToFileURL(resolve(tools, "node_modules/pyodide/pyodide.mjs")));
const { PYTHONNODEBUGRANGES = "" } = process.env; // build.py sets it
const python = await loadPyodide({ env: { HOME: "/home/pyodide", PYTHONHASHSEED: "0", PYTHONNODEBUGRANGES } });
const site = python.runPython("import site; site.getsitepackages()[0]");
for (const wheel of readdirSync(resolve(tools, "wheels"))) {
  if (!libraries.split(",").includes(wheel.split("-")[0])) continue;
  python.unpackArchive(new Uint8Array(readFileSync(resolve(tools, "wheels", wheel))), "wheel", { extractDir: site });
}
python.mountNodeFS("/gostore", resolve(checkout));
python.FS.writeFile("/home/pyodide/script.py", new Uint8Array(readFileSync(script)));
python.globals.set("ARGUMENTS", python.toPy(args));
try {
  await python.runPythonAsync(`
import runpy, sys
sys.dont_write_bytecode = True
sys.path.insert(0, "/gostore")
sys.argv = ["script.py", *ARGUMENTS]
scope = runpy.run_path("/home/pyodide/script.py", run_name="__main__")
if "main" in scope:
    await scope["main"]()
`);
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
}
process.exit();
