// Lets a unit test in Node import the code of the service. Each build writes this file. Do not edit.

if (!("onebox" in globalThis)) {
  const unit = (milliseconds: number) => (count: number | bigint) => {
    const [nanos, fraction] = [milliseconds * 1e6, Number(count) % 1];
    return BigInt(Math.trunc(Number(count))) * BigInt(nanos) + BigInt(Math.round(fraction * nanos));
  };
  const pure: Record<string | symbol, unknown> = {
    time(date: string | Date): bigint {
      const [, rest = ""] = /\.\d{3}(\d{1,6})/.exec(`${date}`) ?? [];
      return BigInt(new Date(date).getTime()) * 1_000_000n + BigInt(rest.padEnd(6, "0"));
    },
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
  for (const kind of ["decimal", "money"]) {
    pure[kind] = new Proxy({}, { get: (_, it) => other(`${kind}.${String(it)}`) });
  }
  Object.assign(globalThis, { onebox: new Proxy({}, { get: (_, it) => pure[it] ?? other(it) }) });
}
