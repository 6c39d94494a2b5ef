// A table with indexes, and well-known types.

import { feature, refuse, specs } from "#onebox";
import { AddTool, FindTools, NameTaken, ToolAdded, UpdateOffer } from "#schema";

feature(AddTool, (tx, tool) => {
  const other = tx.tools.byName(tool.name);
  if (other) refuse(NameTaken, { id: other.id });
  const id = tx.newId();
  tx.record(ToolAdded, { id, ...tool });
  return { id };
});

feature(UpdateOffer, (_, { offer, updateMask }) => ({ ...offer, tags: updateMask?.paths }));

export const saw = { name: "saw", shelf: "a", cents: 5, tags: ["wood"], power: "POWER_HAND" } as const;

specs(AddTool, (spec) => [
  spec("a tool gets the next id").when(saw).returns({ id: 1n }).records(ToolAdded, { id: 1n, ...saw }),
  spec("a name can be used once").givenRequest(AddTool, saw).when(saw).refused(NameTaken, { id: 1n }),
  spec("a name has no spaces").when({ name: "a saw" }).refused("INVALID_ARGUMENT"),
]);

specs(FindTools, (spec) => [
  spec("a tag selects tools")
    .given(ToolAdded, { id: 1n, ...saw }, { id: 2n, name: "drill" })
    .when({ tag: "wood" })
    .returns({ tools: [{ id: 1n, name: "saw" }], cents: 5n }),
]);

const offer = {
  name: "shops/1/offers/2",
  price: { currencyCode: "EUR", units: 12n, nanos: 500_000_000 },
  extra: { a: [1, null] },
  ratings: new Map([["ann", -1n]]),
  isNew: false,
  hours: 1.5,
  donor: "bob",
};

specs(UpdateOffer, (spec) => [
  spec("an offer keeps its values")
    .when({ offer, updateMask: { paths: ["price"] } })
    .returns({ ...offer, tags: ["price"] }),
]);
