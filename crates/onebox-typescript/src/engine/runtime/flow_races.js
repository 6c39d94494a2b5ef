// @ts-check
// Keeps the loser of a race from taking the signal of a later wait.
//
// Invariant: a wait is withdrawn only if no code with an effect depends on it. Any other loser
// continues as in Node, and a later wait for its signal is an error.

const CONTESTED_SIGNAL =
  "this wait has lost a race or is part of a failed `Promise.all`, but its helper or callback " +
  "would still take the signal of a later wait; use `flow.first`, and act on its result";

/** The callbacks that the build has marked. @type {Set<unknown>} */
const pureCallbacks = new Set([identity]);

/** Stored bundles call this function. */
api.pure = (callback) => {
  pureCallbacks.add(callback);
  return callback;
};

/** @param {unknown} callback */
function isPure(callback) {
  return typeof callback !== "function" || pureCallbacks.has(callback);
}

/** Yields a promise and its consumers, up to the settled ones. @param {TrackedPromise} first */
function* downstream(first) {
  const open = [first];
  const seen = new Set();
  // The newest consumer comes first, because a deadline in a loop has many decided races.
  for (let it = open.pop(); it; it = open.pop()) {
    if (seen.has(it)) continue;
    seen.add(it);
    yield it;
    if (!it.isSettled) open.push(...it.consumers);
  }
}

/** Returns true if only decided races and side callbacks wait. @param {TrackedPromise} promise */
function hasLost(promise, kinds = ["race", "constructed"]) {
  let isRaced = false;
  for (const it of downstream(promise)) {
    if (it.isSettled) isRaced ||= kinds.includes(it.kind);
    else if (it.isMain || it.isCleaningUp()) return false;
    else if (it.kind === "function" && it.consumers.length === 0) return false;
  }
  return isRaced;
}

/** Like `hasLost`, but also for a failed `Promise.all`. @param {TrackedPromise} promise */
function isAbandoned(promise) {
  return hasLost(promise, ["race", "constructed", "all"]);
}

/** Returns true if the result reaches no code with an effect. @param {TrackedPromise} promise */
function isUnobserved(promise) {
  for (const it of downstream(promise)) {
    if (!it.isSettled && (it.isMain || !it.isPure())) return false;
  }
  return true;
}

/** Withdraws the unobserved losers among the signals. Throws if another loser competes. */
function withdrawLosers() {
  /** @type {Signal[]} */
  const lost = [];
  waits = waits.filter((wait) => {
    const { owner, signals } = wait;
    if (signals.length === 0 || !owner || isStopped(owner)) return true;
    if (!isAbandoned(owner)) {
      const rival = lost.find((it) => signals.some((own) => own !== it && own.type === it.type));
      if (rival) throw rival.error;
    } else if (isUnobserved(owner)) owner.withdrawnWait = wait;
    else lost.push(...signals);
    return !owner.withdrawnWait;
  });
}
