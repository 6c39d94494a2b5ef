// Well-known types.

import { feature, specs } from "#onebox";
import { type google_type_Money, UpdateOffer } from "#schema";

feature(UpdateOffer, (_, { offer, updateMask }) => ({
  ...offer,
  tags: [...(offer?.tags ?? []), ...(updateMask?.paths ?? [])],
}));

const price: google_type_Money = { currencyCode: "EUR", units: 12n, nanos: 500_000_000 };
const offer = {
  name: "clubs/1/offers/2",
  price,
  lastDay: { year: 2030, month: 1, day: 31 },
  discount: { value: "0.5" },
  title: "Spring",
  extra: null,
  choices: [1, "a"],
  result: { type: "a", self: "b", gen: "c", userID: "d" },
};

specs(UpdateOffer, (spec) => [
  spec("an offer keeps its values")
    .when({ offer, updateMask: { paths: ["last_day"] } })
    .returns({ ...offer, tags: ["last_day"] }),
]);
