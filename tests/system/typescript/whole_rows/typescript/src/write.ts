// A typed `put` that omits fields, in each form.

import { apply, feature } from "#onebox";
import { Write, Written } from "#schema";

feature(Write, () => ({}));

apply(Written, (rows, event) => {
  rows.vouchers.put({ id: 1, code: `${event.code})`, cents: 6 / 2, percent: undefined });
  rows.vouchers.put({ ...event, id: 1, cents: 3, percent: undefined });
  rows.vouchers.put(event);
  rows.vouchers.put({ ...rows.vouchers.get(1)!, ...event });
  rows.vouchers.update(1, { ...event, expires: undefined });
});
