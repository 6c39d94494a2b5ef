// @ts-check
// The random values of the Web Cryptography API.

/** A library may test for random values when it loads. @param {number} count */
function draw(count) {
  const bytes = host.RandomBytes(count);
  if (bytes) return bytes;
  throw new Error("code outside of a request cannot draw random values; draw them in a feature");
}

const crypto = {
  /** @param {Foreign} array */
  getRandomValues(array) {
    if (!ArrayBuffer.isView(array) || !/int/i.test(Reflect.get(array, Symbol.toStringTag))) {
      throw new (load("exception").DOMException)("pass an array of integers", "TypeMismatchError");
    }
    const { buffer, byteOffset, byteLength } = array;
    const bytes = draw(byteLength);
    if (bytes.length < byteLength) {
      const message = `cannot draw more than ${bytes.length} bytes at once`;
      throw new (load("exception").DOMException)(message, "QuotaExceededError");
    }
    new Uint8Array(buffer, byteOffset, byteLength).set(bytes);
    return array;
  },

  /** Returns a UUID of version 4 (RFC 9562). */
  randomUUID() {
    const bytes = draw(16);
    bytes[6] = 0x40 | (bytes[6] & 0x0f);
    bytes[8] = 0x80 | (bytes[8] & 0x3f);
    return bytes.toHex().replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  },
};

export { crypto };
