// -- what a widget takes from the editor that shows it: the theme, the window's height, and the layouts on offer

const FRAME_BARS_PX = 140; // of a window's outer height, what its title and a browser's bars take

// JupyterLab, Notebook 7 and Voilà name their theme in one way, VS Code in another, and marimo in a third.
function themeOfEditor() {
  const { jpThemeLight, vscodeThemeKind, theme } = document.body.dataset;
  if (jpThemeLight) return jpThemeLight === "false" ? "dark" : "light";
  if (vscodeThemeKind) return vscodeThemeKind.includes("light") ? "light" : "dark";
  return theme === "dark" || (theme !== "light" && matchMedia("(prefers-color-scheme: dark)").matches) ? "dark" : "light";
}

// VS Code draws outputs in a frame that is as tall as its content, and marimo in a shadow root with the styles.
function editorOf(root) {
  const isPage = Boolean(document.querySelector("html.gs-film, .jp-NotebookPanel, .jp-SideBar"));
  const isFramed = window !== window.top && !isPage;
  const isEnclosed = root.getRootNode() instanceof ShadowRoot;
  const hasDock = !isFramed && !isEnclosed && !document.getElementById("rendered_cells"); // Voilà's page keeps its width
  return { hasDock, hasLecture: !isFramed || document.fullscreenEnabled, isFramed, isEnclosed, heightPx: isFramed ? Math.min(outerHeight, screen.height) - FRAME_BARS_PX : innerHeight };
}

// Give an element the editor's theme and size, and call `changed`: now, and after each change. Return a function that ends this.
function followEditor(root, changed) {
  const update = () => {
    const editor = editorOf(root);
    Object.assign(root.dataset, { theme: themeOfEditor(), dockless: !editor.hasDock, lectureless: !editor.hasLecture });
    root.style.setProperty("--gs-vh", `${editor.heightPx / 100}px`);
    changed(editor);
  };
  const ending = new AbortController();
  const [themes, sizes] = [new MutationObserver(update), new ResizeObserver(() => requestAnimationFrame(update))];
  themes.observe(document.body, { attributeFilter: ["data-jp-theme-light", "data-jp-theme-name", "data-vscode-theme-kind", "data-vscode-theme-name", "data-theme", "class"] });
  sizes.observe(root); // an editor may attach the element later
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", update, { signal: ending.signal });
  window.addEventListener("resize", update, { signal: ending.signal });
  update();
  return () => (ending.abort(), themes.disconnect(), sizes.disconnect());
}
