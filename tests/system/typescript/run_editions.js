// The body of the shop's workflow. A comment states the inputs of a case, its notes and its result.
const note = (text) => flow.record(Noted, { text });
const approval = () => flow.signal(Approved);
const rejection = () => flow.signal(Rejected);
const guarded = async (name) => {
  try {
    await approval();
    return name;
  } finally {
    await flow.call(Note, { text: name });
  }
};
const cases = {
  // nested | cancel | inner chain ABORTED undone | ABORTED
  async nested() {
    flow.compensate(() => note("undone"));
    try {
      await Promise.all([guarded("inner").finally(() => note("chain")), rejection()]);
    } finally {
      await flow.sleep(1n);
      note(flow.failure().refusal);
    }
  },
  // retries | cancel | closed | ABORTED
  async retries() {
    for (;;) {
      try {
        try {
          await approval().catch(() => note("handled"));
        } finally {
          note("closed");
          await flow.call(Charge, { card: "declined" });
        }
      } catch {
        note("caught");
      }
    }
  },
  // closing | cancel approve | helper closed | ABORTED
  async closing() {
    try {
      // The build must not take these for code.
      /[/`]} finally {/.test(`} finally { ${kind.length / 2} "`);
    } finally {
      await guarded("helper");
      note("closed");
    }
    note("continued");
  },
  // joins | cancel | helper ABORTED | ABORTED
  async joins() {
    const helper = guarded("helper");
    try {
      await rejection();
    } finally {
      await helper.catch((error) => note(error.refusal));
    }
  },
  // repeats | cancel |  | ABORTED
  async repeats() {
    try {
      await approval();
    } finally {
      await flow.continueAs(Order, { kind });
    }
  },
  // losers | reject approve | approved helper | done
  async losers() {
    const chain = approval().then(() => note("stolen"));
    chain.catch(() => {});
    const wrapped = new Promise((resolve) => approval().then(resolve));
    await Promise.race([approval(), chain, wrapped, guarded("helper"), rejection()]);
    await approval();
    note("approved");
  },
  // sleeper |  |  | done
  async sleeper() {
    await Promise.any([flow.sleep(1n).then(() => note("late")), "ready"]);
    await flow.sleep(seconds(0.01));
  },
  // deadline | approve approve reject approve | round round | done
  async deadline() {
    const end = (async () => void (await rejection()))();
    while (await Promise.race([approval(), end])) note("round");
    await approval();
  },
  // earliest | reject approve go | rejected | done
  async earliest() {
    await flow.signal(Noted);
    note(await Promise.any([approval().then(() => "approved"), rejection().then(() => "rejected")]));
    await approval();
  },
  // forgotten |  |  | http.402
  async forgotten() {
    [1].forEach(async () => {
      await flow.call(Note, {});
      await flow.call(Charge, { card: "declined" });
    });
  },
  // generator | approve cancel | round closed | ABORTED
  async generator() {
    async function* approvals() {
      for (;;) yield await approval();
    }
    try {
      for await (const _ of approvals()) note("round");
    } finally {
      note("closed");
    }
  },
};
await cases[kind]();
