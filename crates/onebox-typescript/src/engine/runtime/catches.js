// @ts-check
// The functions that `catches.rs` calls at the beginning of each `try` and each `catch`.

Object.defineProperties(globalThis, {
  onebox$try: { value: host.EventCount },
  onebox$catch: {
    /** @param {unknown} error @param {number} eventsAtTry @param {string} place */
    value(error, eventsAtTry, place) {
      if (host.EventCount() > eventsAtTry && error instanceof Refusal) {
        host.KeepRefusal(error.type, error.detail, place);
      }
    },
  },
});
