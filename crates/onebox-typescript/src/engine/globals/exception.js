// @ts-check
// The error of the functions of the web platform.

/** @type {Record<string, number>} The codes of the errors that this runtime throws. */
const CODES = {
  InvalidCharacterError: 5,
  TypeMismatchError: 17,
  QuotaExceededError: 22,
  DataCloneError: 25,
};

class DOMException extends Error {
  constructor(message = "", name = "Error") {
    super(message);
    Object.defineProperty(this, "name", { value: `${name}`, configurable: true });
  }

  get code() {
    return CODES[this.name] ?? 0;
  }
}

export { DOMException };
