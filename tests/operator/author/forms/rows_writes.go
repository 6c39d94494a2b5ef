// Features that put and delete rows.

package forms

import (
	"fmt"
	"slices"
	"strings"
)

func init() {
	register("rows",
		form{name: "put", write: perTable(writePut), request: put, weight: 8, isBasic: true},
		form{name: "delete", write: perTable(writeDelete), request: deleteRow},
	)
	register("put", form{name: "omitted-field"}, form{name: "refusal-after-record"})
}

// pass returns the expression that turns one message into the next.
func (t *table) pass(variable string, from int, isWhole bool) string {
	var entries []string
	for _, f := range t.Fields {
		switch target := f.Names[from+1]; {
		case !target.exists():
		case f.IsComputed:
			entries = append(entries,
				fmt.Sprintf("%s: rows.version() >= %d ? %[2]d : 0", target.Code, f.Since))
		case !f.Names[from].exists() && from == inEvent && t.PutsPart:
		case !f.Names[from].exists():
			entries = append(entries, target.Code+": "+f.kind().omittedCode)
		case !isWhole:
			entries = append(entries, target.Code+": "+variable+"."+f.Names[from].Code)
		}
	}
	if isWhole && len(entries) == 0 {
		return variable
	}
	return "{ " + when(isWhole, "..."+variable+", ") + list(entries) + " }"
}

// duplicateCheck returns the code that refuses a second row with the values of a unique index.
func (t *table) duplicateCheck(x *index) string {
	fields := t.fieldsOf(x)
	var guard string
	for _, f := range fields {
		guard += when(f.canBeAbsent(), "request."+f.Names[inRequest].Code+" !== undefined && ")
	}
	differences := each(t.key(), func(f *field) string {
		return fmt.Sprintf("other%d.%s%s !== request.%s%[3]s",
			x.Number, f.column(), when(f.Type == "bytes", ".join()"), f.Names[inRequest].Code)
	})
	return fmt.Sprintf(`  const other%[1]d = %stx.%s.%s(%s);
  if (other%[1]d && (%[6]s)) refuse("ALREADY_EXISTS", "taken");
`, x.Number, guard, t.accessor(), by(fields), list(arguments("request", fields, inRequest)),
		strings.Join(differences, " || "))
}

// fillingCheck returns the code that delays a write until an added index is unique.
func (t *table) fillingCheck(x *index) string {
	const check = "  if (!tx.%s.%sIsComplete()) refuse(\"UNAVAILABLE\", \"filling\");\n"
	return when(x.IsUnique && x.Since > 0, fmt.Sprintf(check, t.accessor(), by(t.fieldsOf(x))))
}

func writePut(t *table, s *source) {
	s.method(rpc{name: "Put" + t.name(), returns: t.name() + "Page",
		request: append(declareFields(t.Fields, inRequest), "bool regrets = 10", undoesField)})
	s.event(t.name()+"Put", 100+2*t.Number, t.Since, declareFields(t.Fields, inEvent)...)
	var checks string
	for _, x := range t.Indexes[1:] {
		if x.IsUnique && !x.IsUnchecked {
			checks += t.duplicateCheck(x)
		} else {
			checks += t.fillingCheck(x)
		}
	}
	record := fmt.Sprintf("tx.record(%sPut, %s);",
		t.name(), t.pass("request", inRequest, t.RecordsRequest))
	s.codef(`feature(Put%[1]s, (tx, request) => {
%[3]s  %[4]s
  if (request.regrets) refuse("ABORTED", "regretted");
  const row = tx.%[2]s.get(%[5]s);
  return { rows: row ? [row] : [] };
});

apply(%[1]sPut, (rows, event) => rows.%[2]s.put(%[6]s));`,
		t.name(), t.accessor(), checks, s.undoable("request.undoes", record),
		list(present("request", t.key(), inRequest)), t.pass("event", inEvent, t.PutsEvent))
}

func put(a *author) {
	t := pick(a, a.program.Tables)
	regrets := a.oneIn(8) && a.has("refusal-after-record")
	x := Exchange{Method: "Put" + t.name(), Request: Object{}}
	r := row{}
	for _, f := range t.Fields {
		value := pick(a, f.kind().values)
		isOmitted := a.oneIn(4) && a.mayOmit(t, f)
		if f.IsComputed && f.Names[inRow].exists() {
			r[f.Number] = f.Since
		} else if f.Names[inRequest].exists() && !isOmitted {
			x.Request[f.Names[inRequest].Public] = value
			r[f.Number] = either(f.isPassed(), value, nil)
		}
	}
	violated := a.violated(t, r)
	isChecked := func(x *index) bool {
		return !x.IsUnchecked && !slices.Contains(each(t.fieldsOf(x), r.value), nil)
	}
	switch {
	case slices.ContainsFunc(violated, isChecked):
		x.refusal = "taken"
		a.call(x)
	case regrets && len(violated) == 0:
		x.Request["regrets"] = true
		x.refusal = "regretted"
		a.call(x)
	default:
		a.writeRow(t, r, x)
	}
}

// violated returns the unique indexes that refuse a row.
func (a *author) violated(t *table, r row) []*index {
	return slices.DeleteFunc(slices.Clone(t.Indexes[1:]), func(x *index) bool {
		return !x.IsUnique || !a.collides(t, x, r)
	})
}

// writeRow sends a request whose event writes a row, and whose response has the stored row.
func (a *author) writeRow(t *table, r row, x Exchange) {
	undoes := a.drawUndo(x.Request)
	switch violated := a.violated(t, r); {
	case len(violated) > 1:
		// The refusal could name either index.
		return
	case len(violated) == 1:
		x.refusal = t.fieldsOf(violated[0])[0].Names[inRow].Public
	case !undoes:
		if a.rows[t.name()] == nil {
			a.rows[t.name()] = map[string]row{}
		}
		a.rows[t.name()][t.keyOf(r)] = r
	}
	x.want = Object{"rows": t.objects(a.selected(t, t.Indexes[0], r, len(t.key())))}
	a.call(x)
}

func (a *author) mayOmit(t *table, f *field) bool {
	if f.canBeAbsent() && t.isIndexed(f) {
		return a.has("absent-in-index") && !slices.Contains(t.key(), f)
	}
	return a.has("omitted-field")
}

func writeDelete(t *table, s *source) {
	key := declareFields(t.key(), inRow)
	s.method(rpc{name: "Delete" + t.name(), request: key})
	s.event(t.name()+"Deleted", 101+2*t.Number, t.Since, key...)
	s.codef(`feature(Delete%[1]s, (tx, request) => {
  tx.record(%[1]sDeleted, request);
  return { text: String(tx.%[2]s.all().toArray().length) };
});

apply(%[1]sDeleted, (rows, event) => { %[4]srows.%[2]s.delete(%[3]s); });`,
		t.name(), t.accessor(), list(present("event", t.key(), inRow)), t.counting())
}

func deleteRow(a *author) {
	t := pick(a, a.program.Tables)
	r := a.drawRow(t)
	delete(a.rows[t.name()], t.keyOf(r))
	a.deletions[t.Number]++
	a.call(Exchange{Method: "Delete" + t.name(), Request: r.object(t.key(), inRow),
		want: Object{"text": fmt.Sprint(len(a.rows[t.name()]))}})
}
