// Requests that cost processor time, in the interpreter or in one call of a built-in function.
import { feature } from "#onebox";
import { Work } from "#schema";

feature(Work, (tx, { kind, size, timers }) => {
  for (let id = 0; id < timers; id++) tx.schedule(tx.now(), Work, { kind, size, id });
  if (timers > 0) return {};
  if (kind === "loop") for (let round = 0; round < size; round++);
  if (kind === "match") /^(a+)+$/.test("a".repeat(size) + "!");
  if (kind === "search") "a".repeat(2 * size).includes("a".repeat(size) + "b");
  return {};
});
