// @ts-check
// Specs and workloads. The engines of requests have neither.

/** @type {[method: string, list: Code][]} */
const specLists = [];
const PARTS = Symbol("parts");

/** @type {Record<string, (...values: Foreign[]) => Foreign[][]>} The calls that `specs.rs` reads. */
const flattened = {
  given: (type, first, ...more) => [first, ...more].map((event) => [type, event]),
  records: (...values) => flattened.given(...values),
  schedules: (at, method, request, it) => [[at, method, request, it?.every, it?.catchUp]],
  schedulesOn: (...values) => [onCalendar(...values)],
  sends: (method, request, it) => [[method, request, it?.tenant, ...(it?.reply ?? [])]],
  erases: (id, kind) => [[personOf(id), kind]],
  logsIn: (id, how) => [loginOf(id, how)],
  logsOut: (id) => [[personOf(id)]],
  givenErased: (id, kind) => [[personOf(id), kind]],
  calls: (method, request, it) => [[method, request, it?.tenant]],
};

/** @param {Foreign[]} head @param {Foreign[][]} calls @returns {Foreign} */
function builder(head, calls) {
  /** @param {string} name @returns {Code} */
  const call =
    (name) =>
    (...values) => {
      const added = flattened[name]?.(...values) ?? [values];
      return builder(head, [...calls, ...added.map((it) => [name, ...it])]);
    };
  const parts = [...head, calls];
  return new Proxy({}, { get: (_, name) => (name === PARTS ? parts : call(String(name))) });
}

api.specs = (method, list) => void specLists.push([method, list]);
root.Specs = () =>
  specLists
    .flatMap(([method, list]) =>
      list((/** @type {string} */ name) => builder([name, new Error().stack, method], [])),
    )
    .map(({ [PARTS]: parts }) => {
      const ends = (/** @type {string[]} */ call) => ["returns", "refused"].includes(call[0]);
      if (!parts[3].some(ends)) throw new Error(`spec "${parts[0]}" lacks returns() or refused()`);
      return parts;
    });

/** @type {Code | undefined} */
let newWorkload;
/** @type {Foreign} */
let workload;

/** @type {Record<string, Code>} */
const random = {
  below: (bound) => Number(host.Random() % BigInt(bound)),
  oneIn: (times) => random.below(times) === 0,
  choose: (items) => (items.length ? items[random.below(items.length)] : undefined),
};

/** @type {Code} */
const seen = (method, request, response, caller) => ({
  request,
  response,
  caller: caller && callerOf(caller),
  is: (/** @type {string} */ other) => other === method,
});

root.TypeOf = (/** @type {string} */ path) =>
  typeof path.split(".").reduce((/** @type {Foreign} */ it, name) => it?.[name], globalThis);

api.call = (method, request) => [method, request];
api.workload = (create) => {
  if (newWorkload) throw new Error("workload() occurs twice");
  newWorkload = create;
};
root.BeginWorkload = () => Boolean((workload = newWorkload?.()));
root.Users = () => workload.users ?? [];
root.NextCall = (caller) => workload.next(random, callerOf(caller));
root.Notify = (name, ...call) => workload[name]?.(seen(...call));
root.Check = (name) => workload[name]?.(tx);
root.FollowedEvent = () => workload.followedEvent?.(random);
root.MayPark = (problem) => workload.mayPark?.(problem);
root.Respond = (method, request, webhooks) => {
  /** @type {Code} */
  const sendWebhook = (...call) => void webhooks.push(call);
  return refusing((it) => workload.respond?.(it, random), { ...seen(method, request), sendWebhook });
};
