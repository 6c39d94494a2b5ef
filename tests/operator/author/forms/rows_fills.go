// Edits whose push fills tables.

package forms

import (
	"fmt"
	"slices"
)

const (
	fills = "fills"
	// unreleased omits `schema release`.
	unreleased = "unreleased"
)

func init() {
	register("put", form{name: fills})
	register(fills,
		form{name: unreleased, percent: 50},
		form{name: "fill-index", edit: planned(fillIndex), weight: 2},
		form{name: "remove-index", edit: retireIndex},
		form{name: "backfill", edit: planned(backfill), weight: 2},
		form{name: "count-history", edit: planned(countHistory), audit: auditCounts,
			write: perTable(writeCounts), isBasic: true},
		form{name: "convert-rows", edit: planned(convertRows), write: perTable(writeConversion), weight: 2},
		form{name: "several-fills", edit: planned(severalFills), weight: 2},
		form{name: "split-table", edit: planned(splitTable), write: perTable(writeParts), audit: auditParts},
		form{name: "drop-table", edit: planned(dropTable)},
		form{name: "mirror", excludes: []string{persons}, percent: 50, auditsLast: true,
			audit: func(a *author) { a.require(a.platform.CompareMirror()) }},
		form{name: "replay-of-copies", isBasic: true, hazard: func(a *author, next *program) bool {
			return a.refusesEarlierCopies() && a.has(fills) &&
				!slices.Equal(a.program.replayedIDs(), next.replayedIDs())
		}},
		form{name: "second-conversion", isBasic: true, hazard: convertsAgain},
		form{name: KillCommand},
		form{name: KillNode},
		form{name: RestoreFill, percent: 50},
		form{name: MoveInFill, percent: 50},
	)
	// Both change requests, which a release forbids.
	register(unreleased,
		form{name: "reverse-key", edit: planned(reverseKey), weight: 2},
		form{name: "widen-field", edit: planned(widenField)},
	)
}

// parts is a table with two rows for each row that its source had at the push.
type parts struct {
	ID, Rows    int
	Key, Fields []string
	// Conversion is the function of from_rows. The copy of a program for an edit lacks it.
	Conversion string `json:"-"`
}

func (a *author) drawDisturbance() string {
	if !a.has(fills) {
		return ""
	}
	drawn := pick(a, []string{KillCommand, KillNode, RestoreFill, MoveInFill})
	if a.oneIn(3) || !a.has(drawn) {
		return ""
	}
	// A restore would repeat the calls that are under way.
	a.require(a.platform.Settle(func() error { return nil }))
	return drawn
}

// refusesEarlierCopies reports whether a replay can meet copies that the later marks forbid.
func (a *author) refusesEarlierCopies() bool {
	return a.has("copy-in-apply") && a.has(addMarks)
}

func (p *program) replayedIDs() []int {
	return append(each(p.Tables, func(t *table) int { return t.CountID }), p.Persons.ReplayID)
}

func planned(edit func(*author, *table) bool) func(*author, *program) bool {
	return func(a *author, next *program) bool {
		if a.has(persons) {
			next.Persons.change(a)
		}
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

// retireIndex removes an index. A released schema must also retire the methods that read it.
func retireIndex(a *author, next *program) bool {
	return planned(func(a *author, t *table) bool {
		before := slices.Clone(t.Indexes)
		isRemoved := removeIndex(a, t)
		for _, x := range before {
			if a.releases() && !slices.Contains(t.Indexes, x) {
				next.RetiredMethods = append(next.RetiredMethods, t.readers(x)...)
			}
		}
		return isRemoved
	})(a, next)
}

// readers returns the names that the methods for an index can have.
func (t *table) readers(x *index) (names []string) {
	for _, verb := range []string{"Read", "Find", "Scan", "Total", "Select"} {
		names = append(names, t.reader(verb, x))
	}
	return names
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
	f.Listing = a.drawListing()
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
	f.Listing = a.drawListing()
	t.Fields = append(t.Fields, f)
	t.ID = either(t.ID == 0, t.Number, a.newNumber())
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
	return true
}

// widenField omits the key, because its JSON identifies a row of the model.
func widenField(a *author, t *table) bool {
	f := pick(a, t.Fields, func(f *field) bool { return f.Type == "int32" && !f.IsComputed },
		func(f *field) bool { return !slices.Contains(t.key(), f) })
	if f == nil {
		f = newField(a.newNumber(), "int32", inRequest, inEvent, inRow)
		f.Listing = a.drawListing()
		t.Fields = append(t.Fields, f)
	} else {
		f.Type = widened
	}
	return true
}

func splitTable(a *author, t *table) bool {
	p := &parts{ID: a.newNumber(), Rows: 2 * len(a.rows[t.name()]), Key: []string{"n"},
		Fields: []string{"uint32 n = 1"}}
	entries := []string{"n"}
	for i, f := range t.key() {
		name := fmt.Sprint("k", i)
		p.Key = append(p.Key, name)
		p.Fields = append(p.Fields, fmt.Sprintf("%s %s = %d", f.kind().proto, name, i+2))
		entries = append(entries, name+": old."+f.column())
	}
	p.Conversion = "(old) => [0, 1].map((n) => ({ " + list(entries) + " }))"
	isNew := t.Parts == nil
	t.Parts = p
	return isNew
}

func writeParts(t *table, s *source) {
	p, name := t.Parts, t.name()+"Part"
	if p == nil {
		return
	}
	option := fmt.Sprintf(`option (onebox.table) = { id: %d name: "parts%d" key: [%s]%s }`, p.ID, t.Number,
		quoted(p.Key), when(p.Conversion != "", fmt.Sprintf(" from_rows: %q", t.accessor())))
	s.message(name, append([]string{option}, p.Fields...)...)
	s.method(rpc{name: "PartsOf" + t.name(), options: readOnly})
	s.codef("query(PartsOf%s, (reader) => ({ text: String(reader.parts%d.all().toArray().length) }));",
		t.name(), t.Number)
	if p.Conversion != "" {
		s.codef("convert(%s, %s);", name, p.Conversion)
	}
}

func auditParts(a *author) {
	for _, t := range a.program.Tables {
		if t.Parts != nil {
			a.call(Exchange{Method: "PartsOf" + t.name(), Request: Object{}, IsAudit: true,
				want: Object{"text": fmt.Sprint(t.Parts.Rows)}})
		}
	}
}

// dropTable adds the table that its next use drops. A released schema must keep the table's query.
func dropTable(a *author, t *table) bool {
	if t.Parts == nil && t.CountID == 0 {
		t.CountID = a.newNumber()
	} else if a.releases() {
		return false
	} else {
		t.Parts, t.CountID = nil, 0
	}
	return true
}

func severalFills(a *author, t *table) bool {
	backfill(a, t)
	fillIndex(a, t)
	if !a.releases() {
		reverseKey(a, t)
	}
	t.CountID = a.newNumber()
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
