// Converts the operands and the results of `decimal` and `money`. The host calculates.

const hasOnly = (value, ...fields) =>
  value && typeof value === "object" && Object.keys(value).every((it) => fields.includes(it));

// Each of these returns the texts of an operand. An absent message is 0.
const operands = {
  number(value = 0) {
    if (typeof value === "number" && !Number.isSafeInteger(value)) {
      throw new RangeError('only a safe integer is exact; pass a text like "0.19"');
    }
    if (["string", "number", "bigint"].includes(typeof value)) return [`${value}`];
    if (hasOnly(value, "value")) return [value.value ?? ""];
    throw new TypeError("the operand must be a Decimal, a text or an integer");
  },
  money(value = {}) {
    if (!hasOnly(value, "currencyCode", "units", "nanos")) {
      throw new TypeError("the operand must be Money");
    }
    return [value.currencyCode ?? "", `${value.units ?? 0}`, `${value.nanos ?? 0}`];
  },
  places(count) {
    if (Number.isSafeInteger(count) && count >= 0) return [`${count}`];
    throw new RangeError("the places must be a whole number from 0");
  },
  currency: (code) => [`${code}`],
};

function typesOf(kind, name) {
  const own = kind === "money" ? "money" : "number";
  if (name === "of") return kind === "money" ? ["currency", "number"] : ["number"];
  if (name === "amount") return [own];
  if (name === "round") return [own, "places"];
  return name === "multiply" || name === "divide" ? [own, "number"] : [own, own];
}

function calculate(kind, name, values) {
  const types = typesOf(kind, name);
  const texts = types.flatMap((type, position) => operands[type](values[position]));
  const result = host.Calculate(kind, name, texts);
  if (typeof result === "string") throw new RangeError(`${kind}.${name}(): ${result}`);
  if (name === "compare") return Number(result[0]);
  if (result.length === 1) return { value: result[0] };
  return { currencyCode: result[0], units: BigInt(result[1]), nanos: Number(result[2]) };
}

export { calculate };
