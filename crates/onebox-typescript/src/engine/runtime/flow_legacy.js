// @ts-check
// The promises of a run that began in edition 2026. Nothing tracks them, so the loser of a race
// still consumes a signal, and a cancellation runs no `finally` block.
//
// Invariant: reactions have the order of native async functions, on which the journals rely.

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
