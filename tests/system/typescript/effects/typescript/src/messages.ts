// Messages, replies and followed events.

import { feature, specs } from "#onebox";
import { Ask, depot_Hold, depot_SoldOut, Follow, Forward, Noted, Replied, Write } from "#schema";

feature(Forward, (tx, { tenant }) => {
  tx.send(Write, { text: "forwarded" }, { tenant });
  return {};
});

feature(Ask, (tx, { item }) => {
  tx.send(depot_Hold, { item }, { reply: [Replied, { item }] });
  return {};
});

feature(Replied, (tx, { item, response, refusal }) => {
  tx.record(Noted, { text: `${item}: ${response?.id ?? refusal}` });
  return {};
});

feature(Follow, (tx, { item }) => {
  tx.record(Noted, { text: `${item} from ${tx.caller().name}` });
  return {};
});

specs(Forward, (spec) => [
  spec("a message reaches another tenant")
    .when({ tenant: "acme" })
    .returns({})
    .sends(Write, { text: "forwarded" }, { tenant: "acme" }),
]);

const pen = { item: "pen" };

specs(Ask, (spec) => {
  const asked = (name: string) =>
    spec(name).when(pen).returns({}).sends(depot_Hold, pen, { reply: [Replied, pen] });
  return [
    asked("a reply has the response")
      .thenResponse(depot_Hold, pen, { id: 7n })
      .records(Noted, { text: "pen: 7" }),
    asked("a reply has the refusal")
      .thenRefusal(depot_Hold, pen, depot_SoldOut)
      .records(Noted, { text: "pen: depot.v1.SoldOut" }),
  ];
});

specs(Replied, (spec) => [
  spec("a client cannot forge a reply").asUser("ann").when(pen).refused("PERMISSION_DENIED"),
]);

specs(Follow, (spec) => [
  spec("a followed event has its service as the caller")
    .sentBy("depot", "default")
    .when(pen)
    .returns({})
    .records(Noted, { text: "pen from service:depot/default" }),
]);
