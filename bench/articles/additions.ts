// The methods that the benchmark adds to the example: a bulk load, and one read in code.

import { feature, query, refuse } from "#onebox";
import { ArticleCreated, Favorited, Followed, Load, ReadInCode, UserUpdated } from "#schema";

const USERS = 1_000;

// `postgres.sql` creates the same rows.
feature(Load, (tx, { first, count }) => {
  for (let n = first; n < first + count; n++) {
    const user = (step: number) => BigInt(((n * step) % USERS) + 1);
    if (n <= USERS) tx.record(UserUpdated, { id: user(1), username: `user${user(1)}`, email: `${n}@x` });
    if (n <= 20 * USERS) tx.record(Followed, { follower: user(1), followed: BigInt((n % 997) + 1) });
    const id = tx.newId();
    const tagList = [`a${n % 97}`, `b${n % 5}`];
    const texts = { title: `Title ${n}`, description: "d".repeat(100), body: "b".repeat(1_000) };
    tx.record(ArticleCreated, { id, slug: `s${n}`, author: user(7), tagList, ...texts });
    tx.record(Favorited, { article: id, user: user(13) });
  }
  return {};
});

query(ReadInCode, (reader, { id }) => {
  const { slug, title, description } = reader.articles.get(id) ?? refuse("NOT_FOUND", "no article");
  return { slug, title, description };
});
