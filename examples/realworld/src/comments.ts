// Comments on articles.

import { apply, feature, refuse } from "#onebox";
import { AddComment, CommentAdded, CommentDeleted, DeleteComment, ListComments } from "#schema";
import { articleOf, owned } from "./articles.ts";
import { currentUser } from "./users.ts";

feature(AddComment, (tx, { slug, comment }) => {
  const article = articleOf(tx, slug);
  const id = article.lastComment + 1;
  tx.record(CommentAdded, { article: article.id, id, author: currentUser(tx).id, body: comment!.body });
  return { comment: tx.select(ListComments, { slug, id }).comments[0] };
});

feature(DeleteComment, (tx, { slug, id }) => {
  const comment = tx.comments.get(articleOf(tx, slug).id, id);
  tx.record(CommentDeleted, owned(tx, comment ?? refuse("NOT_FOUND", "there is no such comment")));
  return {};
});

apply(CommentAdded, (rows, comment) => {
  rows.comments.put({ ...comment, createdAt: rows.now() });
  rows.articles.update(comment.article, { lastComment: comment.id });
});
apply(CommentDeleted, (rows, { article, id }) => rows.comments.delete(article, id));
