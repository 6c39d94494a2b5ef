// @ts-check
// The classes of the WHATWG URL Standard. The host parses and serializes.

const PARTS = "href origin protocol username password host hostname port pathname search hash";

/** @param {unknown} value */
const text = (value) => `${value}`.toWellFormed();

/** @param {string} query @returns {string[][]} */
const pairsOf = (query) => host.ConvertText("parseForm", query.replace(/^\?/, ""));

/** @param {unknown} url @param {unknown} base @returns {string[] | undefined} */
const partsOf = (url, base) =>
  host.ConvertText("parseUrl", text(url), base === undefined ? base : text(base));

/** @returns {never} */
function invalid() {
  throw Object.assign(new TypeError("Invalid URL"), { code: "ERR_INVALID_URL" });
}

/** Makes parameters show and change the query of a URL. @type {Code} */
let attach;

class URLSearchParams {
  /** @type {string[][]} */
  #pairs;
  /** @type {Foreign} */
  #url;

  static {
    attach = (/** @type {URLSearchParams} */ parameters, url) => {
      parameters.#url = url;
      parameters.#pairs = pairsOf(url.search);
      return parameters;
    };
  }

  /** @param {Foreign} given */
  constructor(given = "") {
    if (Object(given) !== given) {
      this.#pairs = pairsOf(text(given));
      return;
    }
    this.#pairs = Array.from(given[Symbol.iterator] ? given : Object.entries(given), (pair) => {
      const texts = Object(pair) === pair ? Array.from(/** @type {Foreign} */ (pair), text) : [];
      if (texts.length !== 2) throw new TypeError("each pair needs a name and a value");
      return texts;
    });
  }

  get size() {
    return this.#pairs.length;
  }

  /** @param {string} name */
  get(name) {
    return this.#pairs.find(matcher(name))?.[1] ?? null;
  }

  /** @param {string} name */
  getAll(name) {
    return this.#pairs.filter(matcher(name)).map((pair) => pair[1]);
  }

  /** @param {string} name @param {string} [value] */
  has(name, value) {
    return this.#pairs.some(matcher(name, value));
  }

  /** @param {string} name @param {string} value */
  append(name, value) {
    this.#pairs.push([text(name), text(value)]);
    this.#store(this.#pairs);
  }

  /** @param {string} name @param {string} value */
  set(name, value) {
    const matches = matcher(name);
    const first = this.#pairs.find(matches);
    if (!first) return this.append(name, value);
    first[1] = text(value);
    this.#store(this.#pairs.filter((pair) => pair === first || !matches(pair)));
  }

  /** @param {string} name @param {string} [value] */
  delete(name, value) {
    const matches = matcher(name, value);
    this.#store(this.#pairs.filter((pair) => !matches(pair)));
  }

  sort() {
    this.#store(this.#pairs.sort(([one], [other]) => Number(one > other) - Number(one < other)));
  }

  *entries() {
    for (let at = 0; at < this.#pairs.length; at++) yield [...this.#pairs[at]];
  }

  *keys() {
    for (const [name] of this) yield name;
  }

  *values() {
    for (const [, value] of this) yield value;
  }

  [Symbol.iterator]() {
    return this.entries();
  }

  /** @param {Code} visit @param {unknown} [receiver] */
  forEach(visit, receiver) {
    for (const [name, value] of this) visit.call(receiver, value, name, this);
  }

  toString() {
    const escape = (/** @type {string} */ it) => host.ConvertText("escape", it);
    return this.#pairs.map((pair) => pair.map(escape).join("=")).join("&");
  }

  get [Symbol.toStringTag]() {
    return "URLSearchParams";
  }

  /** @param {string[][]} pairs */
  #store(pairs) {
    this.#pairs = pairs;
    if (this.#url) this.#url.search = this.toString();
  }
}

/** @param {string} name @param {string} [value] @returns {(pair: string[]) => boolean} */
function matcher(name, value) {
  const wanted = text(name);
  return (pair) => pair[0] === wanted && (value === undefined || pair[1] === text(value));
}

class URL {
  #parts;
  /** @type {URLSearchParams | undefined} */
  #parameters;

  static {
    PARTS.split(" ").forEach((name, position) => {
      Object.defineProperty(this.prototype, name, {
        configurable: true,
        enumerable: true,
        /** @this {URL} */
        get() {
          return this.#parts[position];
        },
        /** @this {URL} */
        set(value) {
          const [href] = this.#parts;
          this.#parts = host.ConvertText("changeUrl", href, name, text(value)) ?? invalid();
          if (this.#parameters) attach(this.#parameters, this);
        },
      });
    });
  }

  /** @param {unknown} url @param {unknown} [base] */
  constructor(url, base) {
    this.#parts = partsOf(url, base) ?? invalid();
  }

  /** @param {unknown} url @param {unknown} [base] */
  static canParse(url, base) {
    return partsOf(url, base) !== undefined;
  }

  /** @param {unknown} url @param {unknown} [base] */
  static parse(url, base) {
    return partsOf(url, base) ? new URL(url, base) : null;
  }

  get searchParams() {
    return (this.#parameters ??= attach(new URLSearchParams(), this));
  }

  toString() {
    return this.#parts[0];
  }

  toJSON() {
    return this.#parts[0];
  }

  get [Symbol.toStringTag]() {
    return "URL";
  }
}

export { URL, URLSearchParams };
