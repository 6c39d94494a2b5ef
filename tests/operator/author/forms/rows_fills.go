// Edits of an unreleased project, whose push fills the tables without a version of apply.

package forms

import (
	"fmt"
	"slices"
)

// unreleased omits `schema release`.
const unreleased = "unreleased"

func init() {
	register("put", form{name: unreleased, needsEditions: true,
		excludes: []string{"edition-2026", persons}})
	register(unreleased,
		form{name: "fill-index", edit: planned(fillIndex), weight: 2},
		form{name: "remove-index", edit: planned(removeIndex)},
		form{name: "reverse-key", edit: planned(reverseKey), weight: 2},
		form{name: "backfill", edit: planned(backfill), weight: 2},
		form{name: "count-history", edit: planned(countHistory), audit: auditCounts,
			write: perTable(writeCounts)},
		form{name: "convert-rows", edit: planned(convertRows), write: perTable(writeConversion), weight: 2},
		form{name: "several-fills", edit: planned(severalFills), weight: 2},
	)
}

func planned(edit func(*author, *table) bool) func(*author, *program) bool {
	return func(a *author, next *program) bool {
		return edit(a, pick(a, next.Tables))
	}
}

func fillIndex(a *author, t *table) bool {
	x := a.drawAddedIndex(t)
	if x != nil {
		t.Indexes = append(t.Indexes, x)
	}
	return x != nil
}

// copyRows prepares a table for a copy, whose indexes are complete from the start.
func (t *table) copyRows() {
	for _, x := range t.Indexes {
		x.Since = 0
	}
}

func removeIndex(a *author, t *table) bool {
	x := pick(a, t.Indexes[1:])
	t.Indexes = slices.DeleteFunc(t.Indexes, func(other *index) bool { return other == x })
	if x != nil {
		t.copyRows()
	}
	return x != nil
}

// reverseKey exchanges the two fields of a key. No index may then begin like the key.
func reverseKey(_ *author, t *table) bool {
	key := t.Indexes[0].Fields
	if len(key) < 2 || slices.ContainsFunc(t.Indexes, func(x *index) bool { return x.Fields[0] == key[1] }) {
		return false
	}
	slices.Reverse(key)
	t.copyRows()
	return true
}

// backfill gives the value to the model at once, because no other field ever gets the number.
func backfill(a *author, t *table) bool {
	types := []string{"text", "int32", "int64", "uint64", "bool", "enum", "optional-number"}
	f := newField(a.newNumber(), a.drawType(func(kind fieldType) bool {
		return slices.Contains(types, kind.form)
	}), inRow)
	value := pick(a, f.kind().values, func(value any) bool { return value != "a\x00" })
	f.Listing = a.drawListing(t)
	f.Names[inRow].Backfill = fmt.Sprintf(` backfill: "%v"`, value)
	t.Fields = append(t.Fields, f)
	for _, r := range a.rows[t.name()] {
		r[f.Number] = value
	}
	return true
}

// convertRows copies a field into a new one. The next edit removes the conversion.
func convertRows(a *author, t *table) bool {
	if slices.ContainsFunc(a.program.Tables, func(old *table) bool { return old.Conversion != "" }) {
		return false
	}
	source := pick(a, t.Fields, existsIn(inRow))
	f := newField(a.newNumber(), source.Type, inRow)
	f.Listing = a.drawListing(t)
	t.Fields = append(t.Fields, f)
	t.Conversion = fmt.Sprintf("(old) => ({ ...old, %s: old.%s })", f.column(), source.column())
	t.copyRows()
	for _, r := range a.rows[t.name()] {
		r[f.Number] = r.value(source)
	}
	return true
}

func writeConversion(t *table, s *source) {
	if t.Conversion != "" {
		s.codef("convert(%s, %s);", t.name(), t.Conversion)
	}
}

func countHistory(a *author, t *table) bool {
	if t.CountID != 0 && a.oneIn(2) {
		return false
	}
	// Another id fills the table again.
	t.CountID = a.newNumber()
	return a.has("count-history")
}

func severalFills(a *author, t *table) bool {
	backfill(a, t)
	fillIndex(a, t)
	reverseKey(a, t)
	if a.has("count-history") {
		t.CountID = a.newNumber()
	}
	return true
}

// counting returns the statement with which apply counts the deletions of a table.
func (t *table) counting() string {
	const count = "rows.counts%[1]d.put({ id: 1, count: (rows.counts%[1]d.get(1)?.count ?? 0) + 1 }); "
	return when(t.CountID != 0, fmt.Sprintf(count, t.Number))
}

func writeCounts(t *table, s *source) {
	if t.CountID == 0 {
		return
	}
	const option = `option (onebox.table) = { id: %d name: "counts%d" key: ["id"] from_events: true }`
	s.message(t.name()+"Count", fmt.Sprintf(option, t.CountID, t.Number), "uint32 id = 1", "uint32 count = 2")
	s.method(rpc{name: "CountOf" + t.name(), options: readOnly})
	s.codef("query(CountOf%s, (reader) => ({ text: String(reader.counts%d.get(1)?.count ?? 0) }));",
		t.name(), t.Number)
}

func auditCounts(a *author) {
	for _, t := range a.program.Tables {
		if t.CountID != 0 {
			a.call(Exchange{Method: "CountOf" + t.name(), Request: Object{}, IsAudit: true,
				want: Object{"text": fmt.Sprint(a.deletions[t.Number])}})
		}
	}
}
