// Decodes the frames of a film that the kernel has recorded (gostore.viz.film), and moves its messages between them.

/** @import { Motion, Picture } from "./types" */

/** @typedef {unknown[] | { [key: string]: Delta }} Delta */
/** @typedef {{ id: number, ms: number }} Line */
/** @typedef {{ t: number, picture: { ticker: Record<string, Line> | Line[] } }} Frame */

/**
 * Return a changed copy of a value, which shares the unchanged parts. gostore.viz.film.deltas has the format.
 * @param {unknown} value @param {Delta} delta @returns {unknown}
 */
export function applyDelta(value, delta) {
  if (Array.isArray(delta)) return delta[0];
  const parts = new Map(Object.entries(/** @type {object} */ (value)));
  if (Array.isArray(value)) parts.set("length", value.length);
  for (const [key, change] of Object.entries(delta)) {
    if (Array.isArray(change) && !change.length) parts.delete(key);
    else parts.set(key, applyDelta(parts.get(key), change));
  }
  if (!Array.isArray(value)) return Object.fromEntries(parts);
  return Array.from({ length: Number(parts.get("length")) }, (_, index) => parts.get(String(index)));
}

/** @param {Delta[]} deltas @returns {Frame[]} */
export function decodeFrames(deltas) {
  let frame = /** @type {Frame} */ ({});
  return deltas.map((delta) => {
    frame = /** @type {Frame} */ (applyDelta(frame, delta));
    const ticker = Object.values(frame.picture.ticker).sort((a, b) => b.ms - a.ms || b.id - a.id);
    return { ...frame, picture: { ...frame.picture, ticker } };
  });
}

/** Return the JSON value in a text that gostore.viz.debugger.document.packed has made. @param {string} text */
export function unpack(text) {
  const bytes = Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
  return new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("deflate"))).json();
}

/** Return the nodes whose steps have led to a picture. @param {Picture | undefined} picture */
export function actorsOf(picture) {
  return picture?.actors ?? [picture?.actor];
}

/**
 * Return the messages in flight at `fraction` of the way to the next picture. One that is lost stays where it is.
 * @param {Motion} motion @param {Picture & { motion: Motion }} next @param {number} fraction
 * @returns {Motion}
 */
export function motionTowards(motion, next, fraction) {
  const later = new Map(next.motion.flights.map(({ id, progress }) => [id, progress]));
  const flights = motion.flights.map((flight) => {
    const ifGone = actorsOf(next).includes(flight.to) ? 1 : flight.progress;
    const goal = later.get(flight.id) ?? ifGone;
    return { ...flight, progress: flight.progress + fraction * (goal - flight.progress) };
  });
  return { ...motion, flights };
}
