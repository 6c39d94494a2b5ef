// @ts-check
// The functions that begin each `try` and each `catch` of a script. See `catches.rs`.

/** @type {Refusal | undefined} */
let lastCaughtRefusal;

const catchWatchers = {
  onebox$try: { value: () => ({ events: host.EventCount(), refusal: lastCaughtRefusal }) },
  onebox$catch: {
    /**
     * @param {unknown} error @param {{ events: number, refusal?: Refusal } | undefined} atTry
     * @param {string} place
     */
    value(error, atTry, place) {
      if (error instanceof Refusal) lastCaughtRefusal = error;
      // Another error may wrap a refusal that an inner `catch` has received.
      else if (lastCaughtRefusal === atTry?.refusal) return;
      if (atTry && lastCaughtRefusal && host.EventCount() > atTry.events) {
        host.KeepRefusal(lastCaughtRefusal.type, lastCaughtRefusal.detail, place);
      }
    },
  },
};
Object.defineProperties(globalThis, catchWatchers);
