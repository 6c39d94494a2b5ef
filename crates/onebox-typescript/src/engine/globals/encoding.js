// @ts-check
// The WHATWG Encoding Standard, and base64 as in HTML.

class TextEncoder {
  get encoding() {
    return "utf-8";
  }

  /** @returns {Uint8Array} */
  encode(text = "") {
    return host.ConvertText("encode", `${text}`.toWellFormed());
  }

  /** @param {string} text @param {Uint8Array} target */
  encodeInto(text, target) {
    const bytes = this.encode(text);
    let written = Math.min(bytes.length, target.length);
    while ((bytes[written] & 0xc0) === 0x80) written--;
    const whole = bytes.subarray(0, written);
    target.set(whole);
    return { read: new TextDecoder("utf-8", { ignoreBOM: true }).decode(whole).length, written };
  }
}

class TextDecoder {
  /** The host keeps no state, so each call decodes a stream from its start. */
  #streamed = new Uint8Array();
  #returnedLength = 0;

  /** @param {Foreign} [options] */
  constructor(label = "utf-8", options) {
    this.encoding = host.ConvertText("encoding", `${label}`.toWellFormed());
    if (!this.encoding) throw new RangeError(`the encoding "${label}" is not supported`);
    this.fatal = Boolean(options?.fatal);
    this.ignoreBOM = Boolean(options?.ignoreBOM);
  }

  /** @param {Foreign} input @param {Foreign} [options] @returns {string} */
  decode(input = new Uint8Array(), options) {
    const added = bytesOf(input);
    const bytes = new Uint8Array(this.#streamed.length + added.length);
    bytes.set(this.#streamed);
    bytes.set(added, this.#streamed.length);
    const { encoding, fatal, ignoreBOM } = this;
    const text = host.ConvertText("decode", bytes, encoding, fatal, ignoreBOM, !options?.stream);
    const start = this.#returnedLength;
    const continues = options?.stream && text !== undefined;
    this.#streamed = continues ? bytes : new Uint8Array();
    this.#returnedLength = continues ? text.length : 0;
    if (text === undefined) throw new TypeError(`the data is not valid ${encoding}`);
    return text.slice(start);
  }
}

/** @param {unknown} data */
function bytesOf(data) {
  if (ArrayBuffer.isView(data)) {
    return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  }
  if (data instanceof ArrayBuffer || data instanceof SharedArrayBuffer) return new Uint8Array(data);
  throw new TypeError("decode() takes an ArrayBuffer or a view of one");
}

/** @param {string} message */
function invalid(message) {
  throw new (load("exception").DOMException)(message, "InvalidCharacterError");
}

/** @param {string} text */
function atob(text) {
  let digits = `${text}`.toWellFormed().replace(/[\t\n\f\r ]/g, "");
  if (digits.length % 4 === 0) digits = digits.replace(/==?$/, "");
  return host.ConvertText("atob", digits) ?? invalid("the text is not valid base64");
}

/** @param {string} text */
function btoa(text) {
  const digits = host.ConvertText("btoa", `${text}`.toWellFormed());
  return digits ?? invalid("the text has a character outside of Latin-1");
}

export { TextEncoder, TextDecoder, atob, btoa };
