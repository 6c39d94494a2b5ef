// @ts-check
// Decides when a call is sent again, and records whether an attempt may have taken effect.

import { pause } from "./waiting.js";

const BACKOFF_MS = 25;
const BACKOFF_MS_MAX = 1000;
// The rates are those of Finagle's RetryBudget.
const RETRY_TOKENS_MAX = 100;
const RETRY_TOKENS_PER_SECOND = 10;
const RETRY_TOKENS_PER_ANSWER = 0.2;

/** A token bucket for the retries that a client sends to overloaded nodes. */
export class RetryBudget {
  #tokens = RETRY_TOKENS_MAX;
  #filledAt = Date.now();

  /** @param {number} tokens */
  deposit(tokens) {
    this.#tokens = Math.min(this.#tokens + tokens, RETRY_TOKENS_MAX);
  }

  tryWithdraw() {
    const now = Date.now();
    this.deposit((Math.max(now - this.#filledAt, 0) / 1000) * RETRY_TOKENS_PER_SECOND);
    this.#filledAt = now;
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }
}

/** The attempts of one call. */
export class Attempts {
  mayHaveEffect = false;
  problem = "";
  #budget;
  #failures = 0;
  #waitMs = 0;
  #isShed = false;

  /** @param {RetryBudget} budget */
  constructor(budget) {
    this.#budget = budget;
  }

  /** An answered retry returns its token, so that a burst drains as fast as the node permits. */
  recordAnswer() {
    this.#budget.deposit(RETRY_TOKENS_PER_ANSWER + Number(this.#isShed));
    this.#isShed = false;
    this.#waitMs = 0;
  }

  /**
   * @param {string} problem
   * @param {string | null} [retryAfter] A batch has none, and a proxy may send a date.
   */
  recordOverload(problem, retryAfter) {
    this.problem = problem;
    this.#isShed = true;
    this.#waitMs = ((Number(retryAfter) || 1) + Math.random()) * 1000;
  }

  /**
   * @param {string} problem
   * @param {string} [code] The code of the node or of the socket.
   */
  recordFailure(problem, code) {
    this.problem = problem;
    this.mayHaveEffect ||= code !== "UNAVAILABLE" && code !== "ECONNREFUSED";
    this.#isShed = false;
    this.#waitMs = Math.min(BACKOFF_MS * 2 ** this.#failures++, BACKOFF_MS_MAX) * (0.5 + Math.random());
  }

  /** @param {{ code?: string, reason?: string, detail?: string, retryAfter?: string | null }} [error] */
  recordBatchError({ code = "UNKNOWN", reason, detail = "no response", retryAfter } = {}) {
    // Nodes up to format 4 name no reason.
    const isLoad = reason ? ["OVERLOADED", "RATE_EXCEEDED", "BACKLOG_FULL"].includes(reason) : detail.includes("retry");
    if (retryAfter || (code === "RESOURCE_EXHAUSTED" && isLoad)) this.recordOverload(detail, retryAfter);
    else this.mayHaveEffect ||= ["UNKNOWN", "DEADLINE_EXCEEDED", "DATA_LOSS"].includes(code);
  }

  /**
   * Waits for the next attempt. Returns false if the call's time ends first.
   * @param {number} end
   * @param {AbortSignal} [signal]
   */
  async awaitTurn(end, signal) {
    for (let waitMs = this.#waitMs; ; waitMs = Math.random() * BACKOFF_MS_MAX) {
      const leftMs = end - Date.now();
      if (waitMs && leftMs > 0) await pause(Math.min(waitMs, leftMs), signal);
      signal?.throwIfAborted();
      if (waitMs >= leftMs || Date.now() >= end) return false;
      if (!this.#isShed || this.#budget.tryWithdraw()) return true;
    }
  }
}
