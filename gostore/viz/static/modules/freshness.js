// Keeps a live view from falling behind its kernel, and tells how old its picture is.
//
// A page cannot acknowledge pictures, because the kernel reads no message while a cell runs. Instead, each tick has the
// time at which it was sent. The two clocks may differ, so the shortest delay so far counts as none. So does a
// delay that stays the same for long: a backlog grows or drains, so one of the clocks has drifted or was set.

const BEHIND_S = 0.5;
const STEADY_S = 20;
const CATCH_UP_MS = 400;

export class Freshness {
  /** @param {() => void} draw draws the newest picture */
  constructor(draw) {
    this.draw = draw;
    this.shortestDelayS = Infinity;
    this.steady = { delayS: Infinity, sinceS: 0 };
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
    if (Math.abs(delayS - this.steady.delayS) > BEHIND_S) this.steady = { delayS, sinceS: sent_s };
    if (this.isBehind && sent_s - this.steady.sinceS > STEADY_S) this.shortestDelayS = delayS;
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
