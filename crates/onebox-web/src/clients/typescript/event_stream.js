// @ts-check
// Parses server-sent events, as in section 9.2.6 of the WHATWG HTML standard.

/**
 * The lines up to an empty line. A block without data shows that the connection lives, and can move
 * the position.
 * @typedef {{ type: string, data?: string, id?: string, retryMs?: number }} Block
 */

/** The state of one connection. An incomplete block at its end has no effect. */
export class EventStreamParser {
  // The decoder removes a byte order mark.
  #decoder = new TextDecoder();
  #line = "";
  #isAfterReturn = false;
  /** @type {Block} */
  #block = { type: "message" };

  /**
   * Returns the blocks that these bytes complete.
   * @param {Uint8Array} bytes
   * @returns {Block[]}
   */
  feed(bytes) {
    const text = this.#decoder.decode(bytes, { stream: true });
    if (!text) return [];
    const lines = text.slice(this.#isAfterReturn && text.startsWith("\n") ? 1 : 0).split(/\r\n|\r|\n/);
    this.#isAfterReturn = text.endsWith("\r");
    lines[0] = this.#line + lines[0];
    this.#line = lines.pop() ?? "";
    const blocks = [];
    for (const line of lines) {
      if (line) {
        this.#setField(line);
      } else {
        blocks.push(this.#block);
        this.#block = { type: "message", id: this.#block.id };
      }
    }
    return blocks;
  }

  /** @param {string} line */
  #setField(line) {
    const [name = ""] = line.split(":", 1);
    const value = line.slice(name.length + 1).replace(/^ /, "");
    const block = this.#block;
    if (name === "data") block.data = block.data === undefined ? value : `${block.data}\n${value}`;
    else if (name === "event") block.type = value || "message";
    else if (name === "id" && !value.includes("\0")) block.id = value;
    else if (name === "retry" && /^\d+$/.test(value)) block.retryMs = Number(value);
  }
}
