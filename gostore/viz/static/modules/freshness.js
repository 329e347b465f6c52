// Keeps a live view from falling behind its kernel, and tells how old its picture is.
//
// A page cannot acknowledge pictures, because the kernel reads no message while a cell runs. Instead, each tick has the
// time at which it was sent. The two clocks may differ, so the shortest delay so far counts as none.

const BEHIND_S = 0.5;
const CATCH_UP_MS = 400;

export class Freshness {
  /** @param {() => void} draw draws the newest picture */
  constructor(draw) {
    this.draw = draw;
    this.shortestDelayS = Infinity;
    this.delayS = 0;
    this.ageS = 0;
    this.isPending = false;
  }

  /** Whether more messages are probably waiting, so that animating this one would only add to the delay. */
  get isBehind() {
    return this.delayS > BEHIND_S;
  }

  /** @param {{ sent_s?: number, waited_s?: number }} tick `waited_s`: how long the kernel has waited for a snapshot */
  note({ sent_s, waited_s = 0 }) {
    if (sent_s === undefined) return;
    const delayS = Date.now() / 1000 - sent_s;
    this.shortestDelayS = Math.min(this.shortestDelayS, delayS);
    this.delayS = delayS - this.shortestDelayS;
    this.ageS = this.delayS + waited_s;
  }

  /** Draw once for all pictures that arrive until then. */
  requestDraw() {
    if (this.isPending) return;
    this.isPending = true;
    const draw = () => {
      this.isPending = false;
      this.draw();
    };
    if (this.isBehind) setTimeout(draw, CATCH_UP_MS);
    else queueMicrotask(draw);
  }
}
