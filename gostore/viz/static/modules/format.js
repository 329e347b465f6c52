// Formats and compares the texts that the view shows.

const FITTED_MAX = 100; // the most words, or letters of one word, that a shortened text keeps

/** Return the colour of a message type, or of a client's request for -1. @param {number} index */
export function tone(index) {
  return index < 0 ? "var(--gs-call)" : `var(--gs-tone-${index})`;
}

/** @param {string} text @param {number} length */
export function clip(text, length) {
  return text.length > length ? `${text.slice(0, Math.max(length - 1, 1))}…` : text;
}

/**
 * Omit whole words until a text fits. The last word stays if it can, because it is often the value, but the `leading`
 * words have priority. Only a word that cannot fit is cut.
 * @param {string} text @param {(text: string) => boolean} fits
 */
export function omitWords(text, fits, leading = 0) {
  if (fits(text)) return text;
  const words = text.split(/(?=[ /])/);
  const starts = words.slice(0, FITTED_MAX).map((_, count) => `${words.slice(0, count).join("").replace(/…$/, "")}…`);
  const letters = [...text].slice(0, FITTED_MAX);
  return (
    starts.slice(leading).map((start) => start + words.at(-1)).findLast(fits) ??
    starts.slice(1).findLast(fits) ??
    letters.map((_, count) => `${letters.slice(0, count).join("")}…`).findLast(fits) ??
    ""
  );
}

/** @param {number} number */
export function px(number) {
  return number.toFixed(1);
}

/** @param {number} seconds */
export function formatSeconds(seconds) {
  if (seconds >= 0.1) return `${seconds.toFixed(2)} s`;
  return `${(1000 * seconds).toFixed(seconds < 0.001 ? 2 : 1)} ms`;
}

/** @param {number} number */
export function formatNumber(number) {
  const hasDecimals = Math.abs(number) >= 100 && Math.abs(number) < 1e15; // as in the nodes' labels
  return String(Number(hasDecimals ? number.toFixed(3) : number.toPrecision(4)));
}

const natural = new Intl.Collator("en", { numeric: true });

/** Order numbers by value, and after them other texts with n2 before n10. @param {string} a @param {string} b */
export function compareValues(a, b) {
  const [x, y] = [a, b].map((text) => (text ? Number(text.replace(/inf$/, "Infinity")) : NaN));
  if (Number.isNaN(x) !== Number.isNaN(y)) return Number.isNaN(x) ? 1 : -1;
  return x - y || natural.compare(a, b);
}

/**
 * Shorten an attribute's name and value to a number of letters. The value has priority.
 * @param {import("./types").Label} label
 * @param {number} letters
 * @returns {import("./types").Label}
 */
export function fitLabel([name, value], letters) {
  const gap = name ? 1 : 0;
  const dense = name.length + gap + value.length <= letters ? value : value.replaceAll(", ", ",");
  const shortName = clip(name, Math.max(letters - dense.length - gap, Math.ceil(letters / 3)));
  return [shortName, clip(dense, letters - shortName.length - gap)];
}
