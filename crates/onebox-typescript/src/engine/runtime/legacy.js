// @ts-check
// Precedes `globals.js`, and undoes its changes after the top level of the script.

{
  const prototypes = [Date, Number, BigInt, String, Array].map((it) => it.prototype);
  /** @type {Foreign[]} */
  const objects = [globalThis, Date, ...prototypes];
  const saved = objects.map((it) => Object.getOwnPropertyDescriptors(it));
  const { Finish } = root;
  root.Finish = () => {
    for (const name of provided) Reflect.deleteProperty(globalThis, name);
    Reflect.deleteProperty(BigInt.prototype, "toLocaleString");
    objects.forEach((object, at) => Object.defineProperties(object, saved[at]));
    return Finish();
  };
}
