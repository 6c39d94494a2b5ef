// A typed `put` that omits a field.

import { apply, feature } from "#onebox";
import { Write, Written } from "#schema";

feature(Write, () => ({}));

apply(Written, (rows, event) => {
  rows.vouchers.put({ id: 1, code: event.code, cents: 3, percent: undefined });
});
