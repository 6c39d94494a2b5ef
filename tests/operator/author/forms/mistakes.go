// Edits that would lose or publish a value without notice. onebox must refuse them.

package forms

func init() {
	register("put", mistake("forget-put-field", `src/shop\.ts\(`, forgetPutField))
	register("declared-read", mistake("forget-list-field", "`hidden`", forgetListField))
	register("timers", mistake("forget-timer-key", `src/shop\.ts\(`, forgetTimerKey))
	register("workflows", mistake("assign-outer-variable", namesCode, func(_ *author, next *program) {
		next.AssignsOuterVariable = true
	}))
}

func mistake(name, refusal string, edit func(*author, *program)) form {
	return form{name: name, refusal: refusal, edit: func(a *author, next *program) bool {
		edit(a, next)
		return true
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
