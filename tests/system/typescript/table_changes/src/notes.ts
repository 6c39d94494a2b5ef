import { apply, feature } from '#onebox';
import { Write, Written } from '#schema';

feature(Write, (tx, { id, more, title }) => {
  const previous = tx.notes.get(id);
  for (let next = id; next <= id + more; next++) {
    tx.record(Written, { id: next, title: more > 0 ? `${title}${next}` : title });
  }
  return { previousTitle: previous?.title ?? '' };
});

apply(Written, (rows, { id, title }) => {
  rows.notes.put({ id, shelf: id % 7, title, stars: 5 });
  rows.tags.put({ id });
});
