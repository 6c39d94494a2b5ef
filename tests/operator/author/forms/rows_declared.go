// Gets and lists without code, and the fields that they publish.

package forms

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

func init() {
	register("rows",
		form{name: "declared-read", write: perIndex(writeDeclared), request: readDeclared, weight: 2})
	register("declared-read", form{name: "hidden-field"})
}

// listing selects the option of a declared read that names a field.
type listing int

const (
	published listing = iota
	hidden
	undecided
)

func (a *author) drawListing() listing {
	return either(a.sometimes("hidden-field"), hidden, published)
}

func (t *table) listed(wanted listing) []*field {
	return slices.DeleteFunc(slices.Clone(t.Fields), func(f *field) bool {
		return !f.Names[inRow].exists() || f.Listing != wanted
	})
}

func (t *table) withoutHidden(r row) row {
	r = maps.Clone(r)
	for _, f := range t.listed(hidden) {
		delete(r, f.Number)
	}
	return r
}

// declaredFields returns the fields by which a declared get or list selects.
func (t *table) declaredFields(x *index) []*field {
	fields := t.fieldsOf(x)
	last := len(fields) - 1
	return either(x.IsUnique || x.ListsByAll, fields, fields[:last])
}

func (x *index) isDescending() bool { return x.Number%2 == 0 }

func writeDeclared(t *table, x *index, s *source) {
	columns := strings.Join(each(t.fieldsOf(x), (*field).column), "_")
	target := fmt.Sprintf("table: %q", t.accessor()) + when(x.Number > 0, ` index: "by_`+columns+`"`)
	names := func(wanted listing) string { return quoted(each(t.listed(wanted), (*field).column)) }
	target += fmt.Sprintf(" fields: [%s] hidden: [%s]", names(published), names(hidden))
	m := rpc{name: t.reader("Read", x), returns: t.name(), options: "get: { " + target + " }",
		request: declareFields(t.declaredFields(x), inRow)}
	if !x.IsUnique {
		m.returns += "Page"
		m.options = "list: { " + target + when(x.isDescending(), " descending: true") + " }"
		m.request = append(m.request, pageFields...)
	}
	s.method(m)
}

func readDeclared(a *author) {
	t, x := a.pickIndex()
	sample := a.drawSample(t, x)
	fields := t.declaredFields(x)
	request := sample.object(fields, inRow)
	rows := t.objects(each(a.selected(t, x, sample, len(fields)), t.withoutHidden))
	if x.isDescending() {
		slices.Reverse(rows)
	}
	isOmitted := func(f *field) bool { return sample.value(f) == nil }
	switch method := t.reader("Read", x); {
	case slices.ContainsFunc(fields, isOmitted):
		a.call(Exchange{Method: method, Request: request, refusal: "INVALID_ARGUMENT"})
	case !x.IsUnique:
		a.readPages(method, request, rows)
	case len(rows) == 0:
		a.call(Exchange{Method: method, Request: request, refusal: "NOT_FOUND"})
	default:
		want := Object{}
		for _, f := range append(t.listed(published), t.listed(hidden)...) {
			want[f.Names[inRow].Public] = rows[0][f.Names[inRow].Public]
		}
		a.call(Exchange{Method: method, Request: request, want: want})
	}
}
