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
const call = (text) => flow.call(Note, { text });
const decline = () => flow.call(Charge, { card: "declined" });
const nap = () => flow.sleep(1n);
// The cancellation arrives before the result of the next call.
const cancel = (run = flow.id()) => flow.transact("cancel", (tx) => void tx.cancelWorkflow(run));
const pay = async () => {
  await call("paid");
  flow.compensate(() => call("refunded"));
  await call("shipped");
};
// `hold` runs a job, and then frees the lock.
const lockWith = (hold) => {
  let last = Promise.resolve();
  return (job) => {
    const previous = last;
    let free;
    last = new Promise((resolve) => (free = resolve));
    return new Promise((resolve) => {
      previous.then(() => {
        const result = (async () => job())();
        resolve(result);
        return hold(result, free);
      });
    });
  };
};
const mutex = () => lockWith((result, free) => result.then(free, free));
const limiter = () =>
  lockWith(async (result, free) => {
    try {
      await result;
    } catch {}
    free();
  });
const cleanUpWith = async (lock) => {
  flow.compensate(() => lock(() => call("undone")));
  try {
    await Promise.all([lock(approval), lock(() => call("queued"))]);
  } finally {
    await lock(() => call("closed"));
  }
};
const soldOut = async () => refuse("NOT_FOUND", "sold out");
const notify = async () => {
  const second = call();
  await call("paid");
  call().catch(() => {});
  const deadline = flow.sleep(hours(1));
  await flow.within(hours(1), second);
  flow.compensate(() => call("refunded"));
  note("recorded");
  await deadline;
};
const ship = async () => {
  try {
    await decline();
  } catch (error) {
    await call();
    await call("refunded");
    throw error;
  }
};
const beat = async () => {
  for (;;) await flow.sleep(hours(1));
};
const cancelDuring = async (work) => {
  await nap();
  cancel();
  await work();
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
    await call("continued");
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
  async losers() {
    const chain = approval().then(() => note("stolen"));
    chain.catch(() => {});
    const wrapped = new Promise((resolve) => approval().then(resolve));
    await Promise.race([approval(), chain, wrapped, guarded("helper"), rejection()]);
    await approval();
    note("approved");
  },
  // sleeper |  | late | done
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
  // rounds | reject reject approve go go | no no yes | done
  async rounds() {
    for (let round = 0; round < 3; round++) {
      if (round === 2) await flow.signal(Noted);
      const yes = approval().then(() => "yes");
      yes.catch(() => {});
      const wrapped = new Promise((resolve) => approval().then(resolve));
      note(await Promise.race([yes, approval(), wrapped, rejection().then(() => "no")]));
    }
    await flow.signal(Noted);
  },
  // flag | reject approve go | side stopped | done
  async flag() {
    let isStopped = false;
    const watcher = approval().then(() => (isStopped = true));
    watcher.finally(() => note("side"));
    await Promise.race([watcher, rejection()]);
    await flow.signal(Noted);
    note(isStopped ? "stopped" : "charged");
  },
  // deferred | reject approve |  | done
  async deferred() {
    const { promise, resolve } = Promise.withResolvers();
    await Promise.race([approval().then(resolve), rejection()]);
    await promise;
  },
  // holder |  | next | done
  async holder() {
    const lock = mutex();
    await Promise.race([lock(nap), "ready"]);
    await lock(() => call("next"));
  },
  // queue |  | a b | done
  async queue() {
    const jobs = [];
    const drain = async () => {
      for (const [text, resolve] of jobs) {
        resolve(await call(text));
        await nap();
      }
    };
    const add = (text) => new Promise((resolve) => jobs.push([text, resolve]) === 1 && drain());
    await Promise.all(["a", "b"].map(add));
  },
  // afterRace |  | recorded | http.402
  async afterRace() {
    await Promise.race([approval(), nap()]);
    [call, decline].forEach(async (charge) => {
      await charge();
      note("recorded");
    });
  },
  // lostCall |  |  | done
  async lostCall() {
    await Promise.race([(async () => await flow.call(Charge, { card: "hangs" }))(), nap()]);
  },
  // sibling |  | paid shipped refunded | NOT_FOUND
  async sibling() {
    await nap();
    await Promise.all([pay(), (async () => refuse("NOT_FOUND", "sold out"))()]);
  },
  // underWay |  | paid refunded | ABORTED
  async underWay() {
    await nap();
    cancel();
    await pay();
  },
  // settled |  | fulfilled,rejected fulfilled,rejected | ABORTED
  async settled() {
    await nap();
    cancel();
    const helpers = [call, approval].map(async (step) => await step());
    const report = async () =>
      note((await Promise.allSettled(helpers)).map((it) => it.status).join());
    flow.compensate(report);
    await Promise.all(helpers).finally(report);
  },
  // endless | cancel |  | ABORTED
  async endless() {
    const retry = () => approval().catch(retry);
    for (;;) await Promise.allSettled([retry(), (async () => await rejection())()]);
  },
  // locked | cancel | closed undone | ABORTED
  locked: () => cleanUpWith(mutex()),
  // limited | cancel | closed undone | ABORTED
  limited: () => cleanUpWith(limiter()),
  // refusals |  | undone | http.402
  async refusals() {
    flow.compensate(() => note("undone"));
    await Promise.any([decline(), decline()]);
  },
  // unawaited |  | paid recorded refunded | ABORTED
  unawaited: () => cancelDuring(notify),
  // unawaitedSibling |  | paid recorded refunded | NOT_FOUND
  unawaitedSibling: () => nap().then(() => Promise.all([notify(), soldOut()])),
  // lateRefund |  | refunded | NOT_FOUND
  lateRefund: () => nap().then(() => Promise.all([call().then(ship), soldOut()])),
  // dunning | cancel |  | ABORTED
  async dunning() {
    try {
      await soldOut();
    } catch (error) {
      await flow.sleep(hours(1));
      await call("fee");
      throw error;
    }
  },
  // invented | cancel |  | ABORTED
  async invented() {
    const vote = () => approval().catch(() => "silent");
    const waits = [Promise.allSettled([beat()]), Promise.all([vote()]), Promise.race([vote()])];
    await Promise.all(waits.map(async (wait) => note(String(await wait))));
  },
  // lateFirst |  | paid refunded | NOT_FOUND
  async lateFirst() {
    await nap();
    const charge = async () => {
      await call();
      await flow.first({ paid: call("paid"), late: flow.sleep(hours(1)) });
      flow.compensate(() => call("refunded"));
    };
    await Promise.all([charge(), soldOut()]);
  },
  // caughtAll |  | shipped | done
  caughtAll: () => Promise.all([nap().then(() => call("shipped")), soldOut()]).catch(() => {}),
  // recursion |  | declined | ABORTED
  async recursion() {
    const charge = async (left = 3) => {
      try {
        await decline();
      } catch (error) {
        note("declined");
        if (left > 0) return await charge(left - 1);
        throw error;
      }
    };
    await cancelDuring(charge);
  },
  // untracked | cancel |  | ABORTED
  async untracked() {
    for (;;) {
      const { promise, resolve } = Promise.withResolvers();
      approval().catch(() => resolve());
      await promise;
    }
  },
  // heartbeat | cancel | released | ABORTED
  async heartbeat() {
    const [first, last] = [beat(), beat()];
    try {
      await approval();
    } finally {
      await first.catch(() => {});
      await call("released");
      await last;
    }
  },
  // failedAll | approve |  | done
  async failedAll() {
    await Promise.all([approval(), soldOut()]).catch(() => {});
    await approval();
  },
  // resolvers | reject approve |  | done
  async resolvers() {
    const { promise, resolve } = Promise.withResolvers();
    approval().then(resolve);
    rejection().then(resolve);
    await promise;
    await approval();
  },
  // forgottenSleep |  | mailed | done
  async forgottenSleep() {
    await Promise.race([beat(), nap()]);
    ["mailed"].forEach(async (text) => {
      await nap();
      await call(text);
    });
  },
  // continued |  | paid shipped audit refunded | NOT_FOUND
  continued: () => flow.continueAs(Order, { kind: "early" }),
  early: () => Promise.all([pay().finally(() => call("audit")), soldOut()]),
  async cutFinally() {
    const helper = beat();
    try {
      await rejection();
      await cancelDuring(approval);
    } finally {
      await helper;
      await call("released");
    }
  },
  async cutCompensation() {
    const helper = beat();
    flow.compensate(() => helper.then(() => call("refunded")));
    await rejection();
    await soldOut();
  },
  async stuck() {
    await rejection();
    await new Promise(() => {});
  },
};
await cases[kind]();
