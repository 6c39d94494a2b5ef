// @ts-check
// Registers the code of a service, and gives it the transaction. `globalThis.onebox` is the
// interface of stored bundles, so it can only grow.

/** @type {Description | undefined} Present during the top level of the script. */
let schema = JSON.parse(description);
/** @type {Code[]} */
const methods = [];
/** @type {Record<string, Foreign>} */
const preparations = {};
/** @type {Code[]} */
const appliers = [];

/** Not an `Error`, because a stack trace would take longer than the rest of a request. */
class Refusal {
  /** @param {string} type @param {Foreign} detail */
  constructor(type, detail) {
    this.type = type;
    this.detail = detail;
  }

  toString() {
    return `only a feature, a query or a workflow can refuse with ${this.type}`;
  }
}

/** @param {string} role @param {string} type @param {Code} code @returns {number} */
function register(role, type, code) {
  if (!schema) throw new Error(`call ${role}() at the top level of a file`);
  const [slots, codes] = role === "apply" ? [schema.events, appliers] : [schema.methods, methods];
  const position = slots.findIndex((slot) => slot[0] === type);
  if (position < 0) throw new Error(`${role}() cannot implement ${type}`);
  const [, name, wanted] = slots[position];
  if (wanted === "declared") throw new Error(`the schema implements ${name}; remove its code`);
  if (wanted !== role) {
    throw new Error(`${name} needs ${wanted}(), or other options read_only and workflow`);
  }
  if (codes[position]) throw new Error(`${role}(${name}) occurs twice`);
  codes[position] = code;
  return position;
}

/**
 * Passes a refusal to the host.
 * @param {Code} code @param {Foreign} first @param {Foreign} [second]
 */
function refusing(code, first, second) {
  try {
    return code(first, second);
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    host.Refuse(error.type, error.detail);
  }
}

/** @param {string} type */
function undeclaredRule(type) {
  throw new Error(`${type} needs \`compact: true\` or \`from_rows\`; otherwise delete its function`);
}

function unimplemented() {
  throw new Refusal("UNIMPLEMENTED", "the pushed code does not implement this method");
}

/** @param {[string, string[], boolean, string[]]} parts */
function callerOf([name, roles, hasAllRoles, [service, tenant]]) {
  const hasRole = (/** @type {string} */ it) => hasAllRoles || roles.includes(it);
  return { name, roles, hasRole, service: () => service && { service, tenant } };
}

/** @param {Foreign[]} result @param {Code} [refuse] @returns {Foreign} */
function ofScript(result, refuse) {
  if (result.length === 1) return result[0];
  const [isRefusal, reason] = result;
  refuse?.({ isRefusal, reason });
  throw new Refusal("FAILED_PRECONDITION", reason);
}

/** @param {Code} work @returns {{ value?: Foreign, refusal?: Refusal } | undefined} */
function dryRun(work) {
  let result;
  const fits = host.DryRun(() => {
    try {
      result = { value: work(tx) };
    } catch (refusal) {
      if (!(refusal instanceof Refusal)) throw refusal;
      result = { refusal };
    }
  });
  return fits ? result : undefined;
}

/** @type {Code} Returns the arguments of `host.Schedule`. */
function onCalendar(time, { every, at, timeZone, on = [] }, method, request, how) {
  const calendar = [every, at, timeZone].concat(on).map(String);
  return [time, method, request, undefined, how?.catchUp, calendar];
}

/** @type {Code} Returns the id of a person as text. The host rejects other types. */
function personOf(id) {
  if (id instanceof Uint8Array) return [...id].map((it) => (256 + it).toString(16).slice(1)).join("");
  return typeof id === "bigint" || Number.isSafeInteger(id) ? String(id) : id;
}

/** @type {Code} Returns the arguments of `host.LogIn`. */
function loginOf(id, { roles = [], lifetime, bareKind } = {}) {
  return [personOf(id), roles, lifetime, bareKind];
}

/** @param {number} millis @returns {(count: number | bigint) => bigint} */
function unit(millis) {
  return (count) => BigInt(Math.round(Number(count) * millis)) * 1_000_000n;
}

/** @type {Record<string, Code>} Also the `reader` of a query, and the `rows` of an `apply`. */
const tx = {
  now: host.Now,
  version: host.Version,
  caller: () => callerOf(host.Caller()),
  select(method, request) {
    const result = host.Select(method, request);
    return result.length === 1 ? result[0] : api.refuse(...result);
  },
  newId: host.NewId,
  random: host.Random,
  record: host.Record,
  schedule: (at, method, request, it) => host.Schedule(at, method, request, it?.every, it?.catchUp),
  scheduleOn(...values) {
    const first = host.Schedule(...onCalendar(...values));
    return typeof first === "bigint" ? first : api.refuse(...first);
  },
  cancel: host.Cancel,
  plannedFor: host.PlannedFor,
  send: (method, request, it) => host.Send(method, request, it?.tenant, ...(it?.reply ?? [])),
  callEndpoint: (call, request, it) => host.CallEndpoint(call, request, ...it.reply),
  signalWorkflow: host.SignalWorkflow,
  cancelWorkflow: host.CancelWorkflow,
  erasePerson: (id, kind) => host.ErasePerson(personOf(id), kind),
  isPersonErased: (id, kind) => host.IsPersonErased(personOf(id), kind),
  logIn: (id, how) => host.LogIn(...loginOf(id, how)),
  logOut: host.LogOut,
  endLogins: (id) => host.EndLogins(personOf(id)),
  continueWith: (method, request) => host.ContinueWith(host.Now(), method, request),
  runOrUndo(work) {
    /** @type {{ value?: Foreign, error?: unknown }} */
    const result = {};
    host.Attempt(() => {
      try {
        result.value = work(tx);
      } catch (error) {
        result.error = error;
      }
      return "value" in result;
    });
    if ("error" in result) throw result.error;
    return result.value;
  },
  runAndDiscard(work) {
    const result = dryRun(work);
    if (result?.refusal) throw result.refusal;
    return result;
  },
  runWithinBudget(itemsMax, work) {
    let items = Math.max(itemsMax, 1);
    while (items > 1 && !dryRun(() => work(tx, items))) items = Math.floor(items / 2);
    return work(tx, items);
  },
  hook(hook, input, refuse) {
    const [source] = host.FindScript(hook);
    return source && ofScript(host.RunScript(hook, source, input()), refuse);
  },
  installScript: (hook, source, refuse) => ofScript(host.InstallScript(hook, source), refuse),
};

/** @type {Record<string, Code>} */
const api = {
  feature: (method, code) => void register("feature", method, code),
  prepare(method, steps) {
    if (!schema?.prepared.some(([type]) => type === method) || preparations[method]) {
      throw new Error(`prepare() needs a prepared field in ${method}, and must occur once`);
    }
    if (!steps.read !== !steps.input) throw new Error("prepare() needs both input and read");
    preparations[method] = steps;
  },
  query: (method, code) => void register("query", method, code),
  workflow: (method, code) => void register("workflow", method, code),
  apply: (event, code) => void register("apply", event, code),
  convert: undeclaredRule,
  compact: undeclaredRule,
  specs() {},
  workload() {},
  refuse(type, detail) {
    throw new Refusal(type, detail);
  },
  asRefusal(error) {
    if (!(error instanceof Refusal)) throw error;
    const { type, detail } = error;
    const is = (/** @type {string} */ other) => other === type;
    return { refusal: host.PublicName(type), reason: host.Reason(type, detail), is };
  },
  pageTokens: (list) => ({
    encode: (/** @type {bigint[]} */ position) => host.EncodeToken(list, position),
    decode: (/** @type {string} */ token) => host.DecodeToken(list, token),
  }),
  time: (date) => BigInt(new Date(date).getTime()) * 1_000_000n,
  toDate: (time) => new Date(Number((time < 0n ? time - 999_999n : time) / 1_000_000n)),
  seconds: unit(1_000),
  minutes: unit(60_000),
  hours: unit(3_600_000),
  days: unit(86_400_000),
};
Object.assign(globalThis, { onebox: api });

/** @type {Record<string, Code>} */
// oxlint-disable-next-line no-unused-vars -- The function around these files returns it.
const root = {
  Finish() {
    const missing = [
      ...(schema?.methods.filter((it, at) => !methods[at] && it[2] !== "declared") ?? []),
      ...(schema?.prepared.filter(([type]) => !preparations[type]) ?? []),
      ...(schema?.events.filter((_, at) => !appliers[at]) ?? []),
      ...(schema?.rules ?? []),
    ];
    schema = undefined;
    // QuickJS creates a built-in function at its first use, which would be in each request.
    /** @type {[Foreign, string][]} */
    const common = [
      [Array.prototype, "push map filter find forEach every some includes slice reduce values"],
      [Map.prototype, "get set has"],
      [Set.prototype, "add has values"],
      [String.prototype, "includes slice"],
      [Math, "round floor min max"],
      [Iterator.prototype, "toArray"],
      [[].values(), "next"],
    ];
    for (const [object, names] of common) for (const name of names.split(" ")) void object[name];
    return missing.map(([, name, role]) => `${role}(${name})`);
  },
  Run: (position, request) => refusing(methods[position] ?? unimplemented, tx, request),
  PreparedStep(method, step, first, second) {
    if (!preparations[method]) throw new Error(`the code lacks prepare() for ${method}`);
    return load("prepare").run[step](preparations[method], first, second, tx);
  },
  Work: (work) => refusing(work, tx),
  Repair: () => refusing(Reflect.get(globalThis, "oneboxRepair"), tx),
  Apply(position, event) {
    const code = appliers[position];
    if (!code) {
      throw new Error(`${schema?.events[position][0]} has no apply(); an empty one is enough`);
    }
    code(tx, event);
  },
  KeysOf: (changes) => Object.keys(changes ?? {}),
  /**
   * The names that an object has beyond its keys, such as the getters of its class. Returns nothing
   * for a function or a built-in class, whose `name` or `size` is no change.
   */
  HiddenKeysOf(changes) {
    if (Object.prototype.toString.call(changes) !== "[object Object]") return undefined;
    const names = new Set();
    for (let it = changes; it && it !== Object.prototype; it = Object.getPrototypeOf(it)) {
      for (const [name, property] of Object.entries(Object.getOwnPropertyDescriptors(it))) {
        if (property.get || !property.set) names.add(name);
      }
    }
    for (const name of ["constructor", ...Object.keys(changes)]) names.delete(name);
    return [...names];
  },
  ToMap: (/** @type {Foreign[]} */ entries) => new Map(entries.map((it) => [it.key, it.value])),
  FromMap: (map) => map instanceof Map && Array.from(map, ([key, value]) => ({ key, value })),
  ToJson: JSON.stringify,
  FromJson: JSON.parse,
  ToData: (value) => (typeof value === "function" ? undefined : value),
  IsNull: (value) => value === null,
};
