// Helpers that build and update elements. Text is never parsed as markup.

/** @typedef {Record<string, string | number | boolean>} Attributes */

/**
 * Set the attributes that differ, so that an unchanged element is not repainted.
 * @param {Element} element
 * @param {Attributes} attributes
 */
export function put(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    const text = String(value);
    if (element.getAttribute(name) !== text) element.setAttribute(name, text);
  }
}

/** @param {Node} element @param {string} text */
export function say(element, text) {
  if (element.textContent === text) return;
  // A new text node would make the browser restyle the whole view, because of its rules with :has().
  if (text && element.firstChild instanceof Text && element.childNodes.length === 1) element.firstChild.data = text;
  else element.textContent = text;
}

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} attributes
 * @param {(Node | string)[]} children
 */
export function html(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  put(element, attributes);
  element.append(...children);
  return element;
}

/**
 * @template {keyof SVGElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} attributes
 * @param {(Node | string)[]} children
 */
export function svg(tag, attributes = {}, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  put(element, attributes);
  element.append(...children);
  return element;
}

/** @param {string} className @param {string} text @param {() => void} onClick @param {Attributes} attributes */
export function button(className, text, onClick, attributes = {}) {
  const element = html("button", { class: `gs-button ${className}`, type: "button", ...attributes }, text);
  element.addEventListener("click", onClick);
  return element;
}

/** @type {WeakMap<Element, string>} */
const drawnFrom = new WeakMap();

/**
 * Rebuild an element's children, unless they were built from equal data.
 * @param {Element} element
 * @param {unknown} data
 * @param {() => (Node | string)[]} build
 */
export function rebuild(element, data, build) {
  const text = JSON.stringify(data);
  if (drawnFrom.get(element) === text) return;
  drawnFrom.set(element, text);
  element.replaceChildren(...build());
}
