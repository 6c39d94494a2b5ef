// Users follow each other.

import { apply, feature, refuse, specs, type Tx } from "#onebox";
import { Follow, Followed, GetProfile, Unfollow, Unfollowed, Registered } from "#schema";
import { currentUser } from "./users.ts";

feature(Follow, (tx, request) => {
  tx.record(Followed, pair(tx, request.username));
  return tx.select(GetProfile, request);
});

feature(Unfollow, (tx, request) => {
  tx.record(Unfollowed, pair(tx, request.username));
  return tx.select(GetProfile, request);
});

apply(Followed, (rows, pair) => rows.follows.put(pair));
apply(Unfollowed, (rows, { follower, followed }) => rows.follows.delete(follower, followed));

function pair(tx: Tx, username: string): Followed {
  const other = tx.users.byUsername(username) ?? refuse("NOT_FOUND", "there is no such profile");
  return { follower: currentUser(tx).id, followed: other.id };
}

specs(Follow, (spec) => [
  spec("the response shows the new state")
    .given(Registered, { id: 1n, username: "ann", email: "a" }, { id: 2n, username: "bob", email: "b" })
    .asUser("1")
    .when({ username: "bob" })
    .returns({ profile: { username: "bob", following: true } })
    .records(Followed, { follower: 1n, followed: 2n }),
]);
