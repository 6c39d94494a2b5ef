// Edits of tables, and of the requests and events that fill them. None changes a stored value.

package forms

import "slices"

func init() {
	register("put",
		form{name: "add-request-field", edit: addField(inRequest)},
		form{name: "add-event-field", edit: addField(inRequest, inEvent, inRow), weight: 2},
		form{name: "add-row-field", edit: addField(inRow)},
		form{name: "retire-request-field", edit: retireField(inRequest)},
		form{name: "retire-event-field", edit: retireField(inEvent), isRisky: true},
		form{name: "retire-row-field", edit: retireField(inRow)},
		form{name: "rename-request-field", edit: renameField(inRequest)},
		form{name: "rename-event-field", edit: renameField(inEvent)},
		form{name: "rename-row-field", edit: renameField(inRow), weight: 2},
		form{name: "rename-everywhere", edit: renameField(inRequest, inEvent, inRow)},
		form{name: "swap-field-numbers", edit: swapNumbers, isRisky: true},
		form{name: "change-apply", edit: changeApply},
		form{name: "add-table", edit: addTable},
		// The code passes a whole message on, and the next message has another name for a field.
		form{name: "unmatched-name", hazard: hasUnmatchedName, isBasic: true},
	)
	register("index", form{name: "add-index", edit: addIndex, weight: 3})
}

func addField(messages ...int) func(*author, *program) bool {
	return func(a *author, next *program) bool {
		t := pick(a, next.Tables)
		f := newField(a.newNumber(), a.drawType(), messages...)
		f.Listing = a.drawListing()
		if f.Names[inEvent].exists() && a.releases() {
			f.Since = a.raiseVersion(next)
		}
		t.Fields = append(t.Fields, f)
		return true
	}
}

func existsIn(messages ...int) func(*field) bool {
	return func(f *field) bool {
		return !slices.ContainsFunc(messages, func(message int) bool {
			return !f.Names[message].exists()
		})
	}
}

func retireField(message int) func(*author, *program) bool {
	return func(a *author, next *program) bool {
		t := pick(a, next.Tables)
		f := pick(a, t.Fields, existsIn(message), func(f *field) bool { return !t.isIndexed(f) })
		if f != nil {
			f.Names[message] = naming{IsRetired: true}
		}
		return f != nil
	}
}

func renameField(messages ...int) func(*author, *program) bool {
	return func(a *author, next *program) bool {
		f := pick(a, pick(a, next.Tables).Fields, existsIn(messages...))
		name := fieldName(a.newNumber())
		for _, message := range messages {
			f.Names[message].Code = name
		}
		return true
	}
}

// swapNumbers is the mistake of a merge. Each value must stay under its name.
func swapNumbers(a *author, next *program) bool {
	t := pick(a, next.Tables)
	for i, first := range t.Fields {
		for _, second := range t.Fields[:i] {
			if first.Type == second.Type && first.isPassed() && second.isPassed() {
				first.Tag, second.Tag = second.Tag, first.Tag
				return true
			}
		}
	}
	return false
}

func hasUnmatchedName(_ *author, next *program) bool {
	differ := func(x, y naming) bool { return x.exists() && y.exists() && x.Code != y.Code }
	for _, t := range next.Tables {
		for _, f := range t.Fields {
			if t.RecordsRequest && differ(f.Names[inRequest], f.Names[inEvent]) ||
				t.PutsEvent && differ(f.Names[inEvent], f.Names[inRow]) {
				return true
			}
		}
	}
	return false
}

func changeApply(a *author, next *program) bool {
	t := pick(a, next.Tables)
	f := newField(a.newNumber(), "int32", inRow)
	f.IsComputed = true
	f.Since = a.raiseVersion(next)
	t.Fields = append(t.Fields, f)
	return true
}

func addTable(a *author, next *program) bool {
	t := a.drawTable(a.newNumber())
	t.Since = a.raiseVersion(next)
	next.Tables = append(next.Tables, t)
	return true
}

// drawAddedIndex can return nil. The index is unique only if the stored rows have no duplicates.
func (a *author) drawAddedIndex(t *table) *index {
	x := a.drawIndex(t, a.newNumber())
	if x == nil {
		return nil
	}
	for _, r := range a.rows[t.name()] {
		if slices.Contains(each(t.fieldsOf(x), r.value), nil) && !a.has("absent-in-index") {
			return nil
		}
		x.IsUnique = x.IsUnique && !a.collides(t, x, r)
	}
	return x
}

func addIndex(a *author, next *program) bool {
	t := pick(a, next.Tables)
	x := a.drawAddedIndex(t)
	if x == nil {
		return false
	}
	x.Since = a.raiseVersion(next)
	t.Indexes = append(t.Indexes, x)
	return true
}
