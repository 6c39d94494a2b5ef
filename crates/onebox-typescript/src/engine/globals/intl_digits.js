// @ts-check
// Reads the options for digits, and converts a value to exact decimal text.

const { choice } = load("intl_options");

const INCREMENTS = [1, 2, 5, 10, 20, 25, 50, 100, 200, 250, 500, 1000, 2000, 2500, 5000];
const MODES = "halfExpand ceil floor expand trunc halfCeil halfFloor halfTrunc halfEven".split(" ");

/** @param {Foreign} options @param {string} name @param {number} min @param {number} max */
function count(options, name, min, max) {
  if (options[name] === undefined) return undefined;
  const value = Number(options[name]);
  if (value >= min && value <= max) return Math.floor(value);
  throw new RangeError(`the option ${name} cannot be ${value}; use ${min} to ${max}`);
}

/**
 * Returns the minimum and the maximum of a kind of digits, if the options have one of them.
 * @param {Foreign} options @param {string} kind @param {number[]} allowed @param {number[]} usual
 */
function range(options, kind, [low, high], usual) {
  const min = count(options, `minimum${kind}Digits`, low, high);
  const max = count(options, `maximum${kind}Digits`, min ?? low, high);
  if (min !== undefined) return [min, max ?? Math.max(min, usual[1])];
  return max === undefined ? undefined : [Math.min(max, usual[0]), max];
}

/**
 * Returns the struct `Digits` of `onebox-intl`.
 * @param {Foreign} options @param {number[]} usual The fraction digits of the style.
 */
function readDigits(options, usual = [0, 3]) {
  const roundingIncrement = choice(options, "roundingIncrement", INCREMENTS);
  if (roundingIncrement > 1) usual = [usual[0], usual[0]];
  let priority = choice(options, "roundingPriority", ["auto", "morePrecision", "lessPrecision"]);
  let fraction = range(options, "Fraction", [0, 100], usual);
  let significant = range(options, "Significant", [1, 21], [1, 21]);
  if (priority !== "auto") {
    fraction ??= usual;
    significant ??= [1, 21];
  } else if (!fraction && !significant && options.notation === "compact") {
    fraction = [0, 0];
    significant = [1, 2];
    priority = "morePrecision";
  } else {
    fraction = significant ? undefined : (fraction ?? usual);
  }
  if (roundingIncrement > 1 && (significant || fraction?.[0] !== fraction?.[1])) {
    throw new RangeError("the option roundingIncrement needs a fixed number of fraction digits");
  }
  return {
    integer: count(options, "minimumIntegerDigits", 1, 21) ?? 1,
    fraction,
    significant,
    roundingIncrement,
    roundingMode: choice(options, "roundingMode", MODES),
    roundingPriority: priority,
    trailingZeroDisplay: choice(options, "trailingZeroDisplay", ["auto", "stripIfInteger"]),
  };
}

/** @param {ReturnType<typeof readDigits>} digits */
function resolvedDigits({ integer, fraction, significant, ...rounding }) {
  return {
    minimumIntegerDigits: integer,
    minimumFractionDigits: fraction?.[0],
    maximumFractionDigits: fraction?.[1],
    minimumSignificantDigits: significant?.[0],
    maximumSignificantDigits: significant?.[1],
    ...rounding,
  };
}

/** A bigint and a decimal text keep all their digits. @param {Foreign} value */
function toDecimal(value) {
  const plain = Object(value) === value ? value.valueOf() : value;
  const exact = /^\s*(?:\+|(-))?(?=\.?\d)(\d*)\.?(\d*)(?:e\+?(-?\d+))?\s*$/i;
  const match = exact.exec(Object.is(plain, -0) ? "-0" : plain) ?? exact.exec(`${Number(plain)}`);
  if (!match) return `${Number(plain)}`;
  const [, sign = "", integer, fraction, exponent] = match;
  return `${sign}${integer || 0}${fraction && `.${fraction}`}${exponent ? `e${exponent}` : ""}`;
}

export { readDigits, resolvedDigits, toDecimal };
