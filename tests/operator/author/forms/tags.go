// An index over the items of a list, read by a scan and by SQL.

package forms

import (
	"maps"
	"slices"
)

func init() {
	register("", form{name: "list-index", write: writePosts, request: tagPost, audit: auditTags})
}

var tags = []string{"", "a", "a\x00", "ab"}

func writePosts(_ *author, _ *program, s *source) {
	fields := []string{"uint32 id = 1", "repeated string tags = 2"}
	s.event("Tagged", 9, 1, fields...)
	s.message("Post", append([]string{
		`option (onebox.table) = { id: 9 name: "posts" key: ["id"] index: { fields: ["tags"] } }`,
	}, fields...)...)
	s.message("Ids", "repeated uint32 ids = 1")
	s.method(rpc{name: "Tag", request: fields})
	s.method(rpc{name: "ScanTag", returns: "Ids", options: readOnly, request: []string{"string tag = 1"}})
	s.method(rpc{name: "SelectTag", returns: "Ids", request: []string{"string tag = 1"},
		options: `sql: { field: "ids" select: "select id from posts where contains(tags, :tag) order by id" }`})
	s.codef(`feature(Tag, (tx, post) => {
  tx.record(Tagged, post);
  return {};
});

apply(Tagged, (rows, post) => (post.tags.length ? rows.posts.put(post) : rows.posts.delete(post.id)));

query(ScanTag, (reader, { tag }) => ({ ids: reader.posts.byTags(tag).map((it) => it.id).toArray() }));`)
}

func tagPost(a *author) {
	id := a.random.IntN(4)
	a.posts[id] = each(make([]int, a.random.IntN(4)), func(int) string { return pick(a, tags) })
	a.call(Exchange{Method: "Tag", Request: Object{"id": id, "tags": a.posts[id]}})
	auditTags(a)
}

func auditTags(a *author) {
	for _, tag := range tags {
		ids := slices.DeleteFunc(append([]int{}, slices.Sorted(maps.Keys(a.posts))...),
			func(id int) bool { return !slices.Contains(a.posts[id], tag) })
		for _, method := range []string{"ScanTag", "SelectTag"} {
			a.call(Exchange{Method: method, Request: Object{"tag": tag}, want: Object{"ids": ids},
				IsAudit: true})
		}
	}
}
