// @ts-check
// Waits that a signal or a time limit can end.

// setTimeout treats a longer time as zero.
const TIMER_MS_MAX = 2 ** 31 - 1;

/**
 * Settles like `work`. Rejects with a `TimeoutError` after `limitMs`, or with the reason of `signal`.
 * @template T
 * @param {T | Promise<T>} work
 * @param {number} limitMs
 * @param {AbortSignal} [signal]
 * @returns {Promise<T>}
 */
export function within(work, limitMs, signal) {
  let release = () => {};
  return new Promise((resolve, reject) => {
    const expire = () => reject(new DOMException(`no answer for ${limitMs} ms`, "TimeoutError"));
    const timer = setTimeout(expire, Math.min(limitMs, TIMER_MS_MAX));
    const forget = onAbort(signal, () => reject(signal?.reason));
    release = () => {
      clearTimeout(timer);
      forget();
    };
    Promise.resolve(work).then(resolve, reject);
  }).finally(() => release());
}

/**
 * Resolves after `ms`, or as soon as `signal` aborts.
 * @param {number} ms
 * @param {AbortSignal} [signal]
 * @returns {Promise<undefined>}
 */
export function pause(ms, signal) {
  return within(new Promise(() => {}), ms, signal).catch(() => undefined);
}

/**
 * Calls `listener` when `signal` aborts or has aborted. Returns a function that removes the listener.
 * @param {AbortSignal | undefined} signal
 * @param {() => void} listener
 * @returns {() => void}
 */
export function onAbort(signal, listener) {
  if (signal?.aborted) listener();
  signal?.addEventListener("abort", listener);
  return () => signal?.removeEventListener("abort", listener);
}
