// Articles and their favorites.

import { apply, feature, refuse, specs, time, type Tx } from "#onebox";
import { ArticleCreated, ArticleDeleted, type ArticleRow, ArticleUpdated, CreateArticle } from "#schema";
import { DeleteArticle, Favorite, Favorited, GetArticle, ListArticles, Unfavorite } from "#schema";
import { Unfavorited, UpdateArticle, Registered } from "#schema";
import { currentUser } from "./users.ts";

feature(CreateArticle, (tx, { article }) => {
  const id = tx.newId();
  const slug = [...(article!.title.toLowerCase().match(/[a-z0-9]+/g) ?? []), id].join("-");
  const tagList = [...new Set(article!.tagList)].toSorted();
  tx.record(ArticleCreated, { ...article, id, slug, tagList, author: currentUser(tx).id });
  return tx.select(GetArticle, { slug });
});

feature(UpdateArticle, (tx, { slug, article }) => {
  const old = owned(tx, articleOf(tx, slug));
  const { title = old.title, description = old.description, body = old.body } = article!;
  tx.record(ArticleUpdated, { id: old.id, title, description, body });
  return tx.select(GetArticle, { slug });
});

feature(DeleteArticle, (tx, { slug }) => {
  tx.record(ArticleDeleted, { id: owned(tx, articleOf(tx, slug)).id });
  return {};
});

feature(Favorite, (tx, { slug }) => {
  tx.record(Favorited, { article: articleOf(tx, slug).id, user: currentUser(tx).id });
  return tx.select(GetArticle, { slug });
});

feature(Unfavorite, (tx, { slug }) => {
  tx.record(Unfavorited, { article: articleOf(tx, slug).id, user: currentUser(tx).id });
  return tx.select(GetArticle, { slug });
});

apply(ArticleCreated, (rows, article) => {
  rows.articles.put({ ...article, createdAt: rows.now(), updatedAt: rows.now(), lastComment: 0 });
  for (const name of article.tagList) rows.tags.put({ name });
});
apply(ArticleUpdated, (rows, { id, ...text }) => rows.articles.update(id, { ...text, updatedAt: rows.now() }));
apply(ArticleDeleted, (rows, { id }) => {
  rows.articles.delete(id);
  for (const { user } of rows.favorites.byArticle(id).toArray()) rows.favorites.delete(id, user);
  for (const comment of rows.comments.byArticle(id).toArray()) rows.comments.delete(id, comment.id);
});
apply(Favorited, (rows, favorite) => rows.favorites.put(favorite));
apply(Unfavorited, (rows, { article, user }) => rows.favorites.delete(article, user));

export function articleOf(tx: Tx, slug: string): ArticleRow {
  return tx.articles.bySlug(slug) ?? refuse("NOT_FOUND", "there is no such article");
}

/** Returns an article or a comment if the caller wrote it. */
export function owned<Row extends { author: bigint }>(tx: Tx, row: Row): Row {
  return row.author === currentUser(tx).id ? row : refuse("PERMISSION_DENIED", "only the author may do this");
}

const now = time("2030-01-01T00:00:00Z");

specs(ListArticles, (spec) => [
  spec("the total counts the matches of all pages")
    .at(now)
    .given(Registered, { id: 1n, username: "ann" })
    .given(ArticleCreated, { id: 1n, slug: "a", author: 1n, tagList: ["cats", "dogs"] })
    .given(ArticleCreated, { id: 2n, slug: "b", author: 1n, tagList: ["dogs"] })
    .given(ArticleCreated, { id: 3n, slug: "c", author: 1n })
    .given(Favorited, { article: 2n, user: 1n })
    .when({ tag: "dogs", limit: 1 })
    .returns({
      articles: [
        { slug: "b", tagList: ["dogs"], createdAt: now, updatedAt: now, favoritesCount: 1, author: { username: "ann" } },
      ],
      articlesCount: 2,
    }),
]);

specs(DeleteArticle, (spec) => [
  spec("only the author deletes an article")
    .given(Registered, { id: 2n, username: "bob" })
    .given(ArticleCreated, { id: 1n, slug: "a", author: 1n })
    .asUser("2")
    .when({ slug: "a" })
    .refused("PERMISSION_DENIED"),
]);
