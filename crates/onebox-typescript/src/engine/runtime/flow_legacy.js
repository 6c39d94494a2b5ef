// @ts-check
// The promises of a run that began in edition 2026. Nothing tracks them, so the loser of a race
// still consumes a signal, and a cancellation runs no `finally` block.
//
// Invariant: reactions have the order of native async functions, on which the journals rely.

/** A promise may have lost a race, so the end of the function must not wait for it. */
let hasRacedPromises = false;

for (const name of /** @type {const} */ (["race", "any"])) {
  /** @type {Code} */
  const original = Promise[name];
  Promise[name] = function (/** @type {Foreign} */ promises) {
    hasRacedPromises = true;
    return original.call(this, promises);
  };
}

/** @param {Step} step @param {Code} [resolved] @param {Code} [rejected] */
function untrackedThen(step, resolved, rejected) {
  return step.wait().then(unwrapped).then(resolved, rejected);
}

/** Also runs the async functions outside of a run. */
api.runAsync = async (/** @type {() => Generator} */ begin) => {
  const generator = begin();
  let next = generator.next();
  while (!next.done) {
    let result;
    try {
      result = await next.value;
    } catch (error) {
      next = generator.throw(error);
      continue;
    }
    next = generator.next(result);
  }
  return next.value;
};
