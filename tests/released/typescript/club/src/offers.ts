// Well-known types.

import { feature } from "#onebox";
import { UpdateOffer } from "#schema";

feature(UpdateOffer, (_, { offer, updateMask }) => ({
  ...offer,
  tags: [...(offer?.tags ?? []), ...(updateMask?.paths ?? [])],
}));
