// Specs in clear text, and a workload that erases members while their work waits.

import { call, days, specs, time, workload } from "#onebox";
import { Act, GetMember, Greet, NameTaken, Noted, Replied, SendMail } from "#schema";
import { SignedUp, SignUp, Welcome } from "#schema";

const ann = { id: 1n, name: "Ann" };
const greeting = { ...ann, kind: "greeting" };
const now = time("2030-01-01T00:00:00Z");

specs(SignUp, (spec) => [
  spec("a sign-up creates its person").when({ name: "Ann" }).returns(ann).records(SignedUp, ann),
  spec("a refusal has the clear name")
    .given(SignedUp, ann)
    .when({ name: "Ann" })
    .refused(NameTaken, ann),
  spec("an erased id is not assigned")
    .givenErased(1n)
    .when({ name: "Ann" })
    .returns({ ...ann, id: 2n })
    .records(SignedUp, { ...ann, id: 2n }),
]);

specs(GetMember, (spec) => [
  spec("an erased name is empty")
    .given(SignedUp, ann)
    .givenErased(1n)
    .when({ id: 1n })
    .returns({ id: 1n }),
]);

specs(Act, (spec) => {
  const act = (name: string, action: string) =>
    spec(name).at(now).given(SignedUp, ann).when({ id: 1n, action }).returns({});
  const mail = { id: 1n, text: "Dear Ann", kind: "mail" };
  return [
    act("a timer can be cancelled after the erasure", "later")
      .schedules(now + days(1), Greet, greeting)
      .thenRequest(Act, { id: 1n, action: "erase" })
      .erases(1n)
      .thenRequest(Act, { id: 1n, action: "cancel" })
      .cancels(Greet, { ...greeting, name: "" }),
    act("a reply has the clear result", "mail")
      .calls(SendMail, mail)
      .thenResponse(SendMail, mail, { text: "Thanks" })
      .records(Noted, { id: 1n, kind: "mail", text: "Thanks" }),
    act("a message has the clear name", "own").sends(Greet, greeting, {
      reply: [Replied, { id: 1n, kind: "own" }],
    }),
  ];
});

specs(Greet, (spec) => [
  spec("an erased person accepts no value")
    .givenErased(1n)
    .when(greeting)
    .refused("FAILED_PRECONDITION"),
]);

specs(Replied, (spec) => [
  spec("a reply is noted").when({ id: 1n }).returns({}).records(Noted, { id: 1n }),
]);

specs(Welcome, (spec) => [
  spec("a run continues after the erasure")
    .given(SignedUp, ann)
    .when({ id: 1n, condition: "always" })
    .returns({ run: 2n })
    .calls(SendMail, { id: 1n, text: "Ann", kind: "always" })
    .thenResponse(SendMail, { id: 1n, text: "Ann", kind: "always" }, { text: "Thanks" })
    .thenRequest(Act, { id: 1n, action: "erase" })
    .erases(1n)
    .thenRequest(Act, { id: 1n, action: "signal", run: 2n })
    .records(Noted, { id: 1n, kind: "signal" })
    .calls(Greet, { id: 1n, kind: "always" }),
]);

workload(() => {
  const members: bigint[] = [];
  const runs = new Map<bigint, bigint>();
  const actions = ["erase", "soon", "later", "cancel", "signal", "signal", "own", "mail"];
  return {
    next(random) {
      const id = random.choose(members.slice(-4));
      if (!id || random.oneIn(6)) return call(SignUp, { name: `Ann ${random.below(1000)}` });
      const condition = random.choose(["always", "never", "A"]);
      if (random.oneIn(4)) return call(Welcome, { id, condition });
      return call(Act, { id, action: random.choose(actions), run: runs.get(id) });
    },
    succeeded(done) {
      if (done.is(SignUp)) members.push(done.response.id);
      if (done.is(Welcome)) runs.set(done.request.id, done.response.run);
    },
    respond: () => ({ text: "Thanks" }),
  };
});
