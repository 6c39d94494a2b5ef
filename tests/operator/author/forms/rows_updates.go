// A feature that changes some fields of a stored row.

package forms

import (
	"fmt"
	"maps"
	"slices"
)

func init() {
	register("put", form{name: "update", write: perTable(writeUpdate), request: update, weight: 4})
}

// firstFields returns the fields of the table's first version. The request and the event of an
// update have only these, under their first names, so no edit changes them.
func (t *table) firstFields() []*field {
	return slices.DeleteFunc(slices.Clone(t.Fields), func(f *field) bool {
		return f.Number > firstNumbersMax
	})
}

func (t *table) canUpdate(f *field) bool {
	return f.Names[inRow].exists() && !slices.Contains(t.key(), f)
}

func writeUpdate(t *table, s *source) {
	fields := []string{"repeated uint32 changed = 10"}
	var changes, checks string
	for _, f := range t.firstFields() {
		fields = append(fields, named(fieldName(f.Number)).declare(f.kind().proto, f.Number, 0)...)
		if t.canUpdate(f) {
			changes += fmt.Sprintf("  ...(event.changed.includes(%d) && { %s: event.%s }),\n",
				f.Number, f.column(), fieldName(f.Number))
		}
	}
	for _, x := range t.Indexes[1:] {
		checks += t.fillingCheck(x)
	}
	key := list(each(t.key(), func(f *field) string { return "event." + fieldName(f.Number) + "!" }))
	s.event(t.name()+"Updated", 1000+t.Number, t.Since, fields...)
	s.method(rpc{name: "Update" + t.name(), returns: t.name() + "Page",
		request: append(fields, undoesField)})
	s.codef(`feature(Update%[1]s, (tx, { undoes, ...event }) => {
%[3]s  if (!tx.%[2]s.get(%[4]s)) refuse("NOT_FOUND", "no such row");
  %[5]s
  return { rows: [tx.%[2]s.get(%[4]s)!] };
});

apply(%[1]sUpdated, (rows, event) => rows.%[2]s.update(%[4]s, {
%[6]s}));`, t.name(), t.accessor(), checks, key,
		s.undoable("undoes", "tx.record("+t.name()+"Updated, event);"), changes)
}

func update(a *author) {
	t := pick(a, a.program.Tables)
	r := maps.Clone(pick(a, a.sorted(t, t.Indexes[0])))
	if r == nil {
		return
	}
	x := Exchange{Method: "Update" + t.name(), Request: Object{}}
	changed := []int{}
	for _, f := range t.firstFields() {
		value := pick(a, f.kind().values)
		if slices.Contains(t.key(), f) {
			value = r.value(f)
		} else if a.oneIn(4) && a.mayOmit(t, f) {
			value = nil
		}
		if value != nil {
			x.Request[fieldName(f.Number)] = value
		}
		if a.oneIn(2) && t.canUpdate(f) {
			changed = append(changed, f.Number)
			r[f.Number] = value
		}
	}
	x.Request["changed"] = changed
	a.writeRow(t, r, x)
}
