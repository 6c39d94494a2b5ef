// Reads by the key and by each index: lookups and ranges.

package forms

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"onebox/operator/report"
)

func init() {
	register("rows",
		form{name: "lookup", write: perIndex(writeLookup), request: lookup, weight: 2, isBasic: true},
		form{name: "range", write: perIndex(writeRange), request: scanRange, weight: 4, isBasic: true},
	)
	register("range", form{name: "reverse"}, form{name: "pages"})
}

var pageFields = []string{"uint32 page_size = 10", "string page_token = 11"}

// bounds has the condition of each bound for the order of a value and the bound.
var bounds = map[string]func(order int) bool{
	"from":    func(order int) bool { return order >= 0 },
	"after":   func(order int) bool { return order > 0 },
	"through": func(order int) bool { return order <= 0 },
	"before":  func(order int) bool { return order < 0 },
}

func perIndex(write func(*table, *index, *source)) func(*author, *program, *source) {
	return perTable(func(t *table, s *source) {
		for _, x := range t.Indexes {
			write(t, x, s)
		}
	})
}

func (t *table) reader(verb string, x *index) string {
	return verb + t.name() + when(x.Number > 0, fmt.Sprint("Index", x.Number))
}

func (a *author) pickIndex() (*table, *index) {
	t := pick(a, a.program.Tables)
	return t, pick(a, t.Indexes)
}

// drawSample returns the arguments of a read. They can be absent.
func (a *author) drawSample(t *table, x *index) row {
	sample := a.drawRow(t)
	if a.oneIn(6) {
		if f := pick(a, t.fieldsOf(x)); a.mayOmit(t, f) {
			delete(sample, f.Number)
		}
	}
	return sample
}

// selected returns the rows that match a sample in the first fields of an index.
func (a *author) selected(t *table, x *index, sample row, count int) []row {
	return slices.DeleteFunc(a.sorted(t, x), func(r row) bool {
		return !r.matches(sample, t.fieldsOf(x)[:count])
	})
}

func writeLookup(t *table, x *index, s *source) {
	fields := t.fieldsOf(x)
	s.method(rpc{name: t.reader("Find", x), returns: t.name() + "Page", options: readOnly,
		request: declareFields(fields, inRow)})
	s.codef(`query(%s, (reader, request) => {
  const found = reader.%s.%s(%s);
  return { rows: %s };
});`, t.reader("Find", x), t.accessor(), either(x.Number == 0, "get", by(fields)),
		list(present("request", fields, inRow)),
		either(x.IsUnique, "found ? [found] : []", "[...found]"))
}

func lookup(a *author) {
	t, x := a.pickIndex()
	sample := a.drawSample(t, x)
	a.call(Exchange{Method: t.reader("Find", x), Request: sample.object(t.fieldsOf(x), inRow),
		want: Object{"rows": t.objects(a.selected(t, x, sample, len(x.Fields)))}})
}

func writeRange(t *table, x *index, s *source) {
	fields := t.fieldsOf(x)
	last := len(fields) - 1
	request := slices.Concat(declareFields(fields[:last], inRow), pageFields)
	request = append(request, "bool reverse = 12")
	proto := strings.TrimPrefix(fields[last].kind().proto, "optional ")
	for i, bound := range slices.Sorted(maps.Keys(bounds)) {
		request = append(request, fmt.Sprintf("optional %s %s = %d", proto, bound, 13+i))
	}
	s.method(rpc{name: t.reader("Scan", x), returns: t.name() + "Page", options: readOnly,
		request: request})
	s.codef(`query(%s, (reader, { from, after, through, before, ...request }) => {
  const scan = reader.%s.%s(%s);
  return (request.reverse ? scan.reverse() : scan).page(request.pageSize, request.pageToken);
});`, t.reader("Scan", x), t.accessor(), either(x.Number == 0, "range", by(fields)+"Range"),
		list(append(present("request", fields[:last], inRow), "{ from, after, through, before }")))
}

// isInRange tests the bounds of a request. As in SQL, an absent value is in no range.
func (r row) isInRange(f *field, request Object) bool {
	for name, allows := range bounds {
		if limit, isSet := request[name]; isSet && !allows(f.kind().compare(r.value(f), limit)) {
			return false
		}
	}
	return r.value(f) != nil
}

func scanRange(a *author) {
	t, x := a.pickIndex()
	fields := t.fieldsOf(x)
	last := len(fields) - 1
	sample := a.drawSample(t, x)
	request := sample.object(fields[:last], inRow)
	lower := pick(a, []string{"from", "after"})
	upper := pick(a, []string{"through", "before"})
	for _, bound := range pick(a, [][]string{{}, {lower}, {upper}, {lower, upper}}) {
		request[bound] = pick(a, fields[last].kind().values)
	}
	rows := slices.DeleteFunc(a.selected(t, x, sample, last), func(r row) bool {
		return !r.isInRange(fields[last], request)
	})
	if a.sometimes("reverse") {
		request["reverse"] = true
		slices.Reverse(rows)
	}
	a.readPages(t.reader("Scan", x), request, t.objects(rows))
}

// readPages expects full pages, because the rows are small. The last page may be empty.
func (a *author) readPages(method string, request Object, rows []Object) {
	size := either(a.sometimes("pages"), 1+a.random.IntN(3), 100)
	request["pageSize"] = size
	for {
		page := rows[:min(size, len(rows))]
		rows = rows[len(page):]
		x := Exchange{Method: method, Request: request, want: Object{"rows": page}}
		token := a.call(x)["nextPageToken"]
		if token == "" || token == nil {
			a.require(report.Expect(len(rows) == 0, "%v ends before %s", x, toJSON(rows)))
			return
		}
		a.require(report.Expect(len(page) > 0, "%v has a token after the last row", x))
		request["pageToken"] = token
	}
}
