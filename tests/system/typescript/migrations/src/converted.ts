import { apply, convert, feature, specs } from '#onebox';
import { Add, Added, Total } from '#schema';

feature(Add, (tx, { n }) => {
  tx.record(Added, { n });
  if (n === 9) tx.schedule(tx.now(), Add, { n: 0 });
  return { count: tx.scores.get(n)!.points / 10 };
});

apply(Added, (rows, { n }) => {
  rows.sums.put({ id: 0, sum: (rows.sums.get(0)?.sum ?? 0) + n });
  if (rows.version() < 2) rows.totals.put({ n, count: (rows.totals.get(n)?.count ?? 0) + 1 });
  else rows.scores.put({ n, points: (rows.scores.get(n)?.points ?? 0) + 10 });
});

convert(Total, {
  convert: ({ n, count }) => ({ scores: { n, points: 10 * count } }),
  restore: ({ scores }) => ({ n: scores!.n, count: scores!.points / 10 }),
});

specs(Add, (spec) => [
  spec('a number is counted')
    .given(Added, { n: 1 })
    .when({ n: 1 })
    .returns({ count: 2 })
    .records(Added, { n: 1 }),
]);
