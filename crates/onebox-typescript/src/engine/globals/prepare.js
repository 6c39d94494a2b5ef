// @ts-check
// Calls the steps around a feature, and gives them their functions for secrets.

/** @type {Record<string, Code>} */
const signer = {
  sign: (text) => host.Secrets("sign", text).toHex(),
  verify: (text, signature) =>
    host.Secrets("equal", signer.sign(text), `${signature}`.toWellFormed()),
};

/** @type {Code} */
const hashWith = (name, password, cost) =>
  host.Secrets(name, password, cost?.memoryKib ?? 19_456, cost?.passes ?? 2);

/** @type {Record<string, Code>} */
const secrets = {
  ...signer,
  hashPassword: (password, cost) => hashWith("hashPassword", password, cost),
  verifyPassword(password, hash, cost) {
    if (hash) return host.Secrets("verifyPassword", password, hash);
    // A fast response would reveal that the user is unknown.
    hashWith("missPassword", password, cost);
    return false;
  },
};

/** @type {Record<string, Code>} */
const run = {
  input: (steps) => steps.input,
  read: (steps, request, _, reader) => steps.read(reader, request),
  prepare: (steps, request, input) => steps.prepare(request, input, secrets),
  finish: (steps, response, output) => steps.finish?.(response, output, signer) ?? response,
};

export { run };
