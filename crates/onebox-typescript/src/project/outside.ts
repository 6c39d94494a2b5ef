// Lets a unit test in Node import the code of the service. Each build writes this file. Do not edit.

if (!("onebox" in globalThis)) {
  const unit = (milliseconds: number) => (count: number | bigint) =>
    BigInt(Math.round(Number(count) * milliseconds)) * 1_000_000n;
  const pure: Record<string | symbol, unknown> = {
    time: (date: string | Date) => BigInt(new Date(date).getTime()) * 1_000_000n,
    toDate: (time: bigint) => new Date(Number((time < 0n ? time - 999_999n : time) / 1_000_000n)),
    seconds: unit(1_000),
    minutes: unit(60_000),
    hours: unit(3_600_000),
    days: unit(86_400_000),
    refuse(type: string, cause: unknown): never {
      throw new Error(`refused with ${type}`, { cause });
    },
  };
  // A function that receives code only registers it.
  const other = (name: string | symbol) => (...values: unknown[]) => {
    const parts = values.flatMap((it) => [it, ...Object.values(it ?? {})]);
    if (parts.some((it) => typeof it === "function")) return;
    throw new Error(`${String(name)}() needs the engine of onebox; test this code in a spec`);
  };
  Object.assign(globalThis, { onebox: new Proxy({}, { get: (_, it) => pure[it] ?? other(it) }) });
}
