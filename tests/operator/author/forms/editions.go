// The edition of a project, its upgrade, and the mistakes that edition 2027 must refuse.

package forms

import "slices"

const (
	editions = "editions"
	upgrade  = "upgrade"
)

func init() {
	register("", form{name: editions, isBasic: true,
		objection: "invalid value of type 'onebox.ServiceOptions'"})
	register(editions, form{name: "edition-2026", percent: 50})
	register("edition-2026", form{name: upgrade, edit: upgradeProgram, percent: 90})
	register("put", mistake("forget-put-field", `src/shop\.ts\(`, forgetPutField))
	register("declared-read", mistake("forget-list-field", "`hidden`", forgetListField))
	register("timers", mistake("forget-timer-key", `src/shop\.ts\(`, forgetTimerKey))
}

// hasOldRules reports whether the model follows the documented differences of edition 2026. In
// binaries without editions, the same differences are faults.
func (a *author) hasOldRules() bool { return a.has(editions) && !a.program.Is2027 }

// upgradeProgram describes the result of `onebox upgrade`, from which later edits continue.
func upgradeProgram(a *author, next *program) bool {
	if next.Is2027 || next.Persons.HasMarks && !a.canMarkIn2027(next) {
		return false
	}
	next.Is2027 = true
	next.Version++
	for _, j := range next.Jobs {
		j.Key = j.identity()
	}
	for _, t := range next.Tables {
		t.PutsPart = false
		t.NamesFields = true
	}
	return true
}

func mistake(name, refusal string, edit func(*author, *program)) form {
	return form{name: name, refusal: refusal, needsEditions: true,
		edit: func(a *author, next *program) bool {
			edit(a, next)
			return next.Is2027
		}}
}

func forgetPutField(a *author, next *program) {
	t := pick(a, next.Tables)
	t.Fields = append(t.Fields, newField(a.newNumber(), a.drawType(), inRow))
	t.PutsPart = true
}

func forgetListField(a *author, next *program) {
	t := pick(a, next.Tables)
	f := newField(a.newNumber(), a.drawType(), inRow)
	f.Listing = undecided
	t.Fields = append(t.Fields, f)
}

func forgetTimerKey(a *author, next *program) {
	j := a.drawJob(a.newNumber())
	j.Key = nil
	next.Jobs = append(next.Jobs, j)
}

// hasOldEntries is the key under which a row records whether edition 2026 has written it.
const hasOldEntries = 0

// indexed returns the values by which an index finds a row.
func (a *author) indexed(t *table, x *index, r row) row {
	return either(a.hasOldRules(), t.oldEntry(x, r), r)
}

// ordered returns the values by which an index sorts a row. An upgrade moves no entry.
func (t *table) ordered(x *index, r row) row {
	return either(r[hasOldEntries] == true && !x.IsOf2027, t.oldEntry(x, r), r)
}

// oldEntry replaces each absent time by 1970-01-01, unless the index has an optional field.
func (t *table) oldEntry(x *index, r row) row {
	fields := t.fieldsOf(x)
	if slices.ContainsFunc(fields, (*field).isOptional) {
		return r
	}
	values := row{}
	for _, f := range append(fields, t.key()...) {
		values[f.Number] = either[any](r.value(f) == nil, "1970-01-01T00:00:00Z", r.value(f))
	}
	return values
}
