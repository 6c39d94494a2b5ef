// Totals of the rows after a prefix of an index: with a scan, and with SQL.

package forms

import (
	"fmt"
	"slices"
	"strings"

	"onebox/operator/report"
)

func init() {
	register("rows",
		form{name: "scan-totals", write: perIndex(writeTotals), request: readTotals},
		form{name: "sql", write: perIndex(writeSelect), request: readSelect, weight: 3},
	)
}

func isSmallNumber(f *field) bool { return f.Type == "int32" || f.Type == "optional-number" }

func (t *table) summed() []*field {
	return slices.DeleteFunc(slices.Clone(t.Fields), func(f *field) bool {
		return !f.Names[inRow].exists() || !isSmallNumber(f)
	})
}

// writeTotals uses a range of the first field, which need not be the last one.
func writeTotals(t *table, x *index, s *source) {
	first := t.fieldsOf(x)[:1]
	proto := strings.TrimPrefix(first[0].kind().proto, "optional ")
	s.method(rpc{name: t.reader("Total", x), options: readOnly,
		request: []string{"optional " + proto + " from = 1"}})
	sums := each(t.summed(), func(f *field) string { return fmt.Sprintf("scan().sum(%q)", f.column()) })
	s.codef(`query(%s, (reader, { from }) => {
  const scan = () => reader.%s.%s({ from });
  return { text: [%s].join(" ") };
});`, t.reader("Total", x), t.accessor(),
		either(x.Number == 0 && len(x.Fields) == 1, "range", by(first)+"Range"),
		list(append([]string{"scan().count()"}, sums...)))
}

func readTotals(a *author) {
	t, x := a.pickIndex()
	first := t.fieldsOf(x)[0]
	request := Object{"from": pick(a, first.kind().values)}
	rows := slices.DeleteFunc(a.sorted(t, x), func(r row) bool {
		return !r.isInRange(first, request)
	})
	text := fmt.Sprint(len(rows))
	for _, f := range t.summed() {
		sum := 0
		for _, r := range rows {
			number, _ := r.value(f).(int)
			sum += number
		}
		text += fmt.Sprint(" ", sum)
	}
	a.call(Exchange{Method: t.reader("Total", x), Request: request, want: Object{"text": text}})
}

// writeSelect gives each field of the index an optional filter.
func writeSelect(t *table, x *index, s *source) {
	public := func(f *field) string { return f.Names[inRow].Public }
	request := slices.Clone(pageFields)
	var filters []string
	for i, f := range t.fieldsOf(x) {
		proto := strings.TrimPrefix(f.kind().proto, "optional ")
		request = append(request, fmt.Sprintf("optional %s p%d = %d", proto, i, i+1))
		filters = append(filters, fmt.Sprintf("(:p%[1]d is null or %[2]s = :p%[1]d)", i, public(f)))
	}
	from := fmt.Sprintf("from %s where %s", t.accessor(), strings.Join(filters, " and "))
	name := t.reader("Select", x)
	s.message(name+"Page",
		"repeated "+t.name()+" rows = 1", "string next_page_token = 2", "uint32 total = 3")
	s.method(rpc{name: name, returns: name + "Page", request: request, options: fmt.Sprintf(
		`sql: { field: "rows" full_scan: true select: "select * %s order by %s" }
      sql: { field: "total" full_scan: true select: "select count(*) %[1]s" }`,
		from, list(each(slices.Concat(t.fieldsOf(x), t.key()), public)))})
}

// readSelect ignores the order, because SQL sorts an enum by its name.
func readSelect(a *author) {
	t, x := a.pickIndex()
	sample := a.drawRow(t)
	request := Object{"pageSize": 1 + a.random.IntN(4)}
	var filtered []*field
	for i, f := range t.fieldsOf(x) {
		if !a.oneIn(3) {
			request[fmt.Sprint("p", i)] = sample.value(f)
			filtered = append(filtered, f)
		}
	}
	rows := slices.DeleteFunc(a.sorted(t, x), func(r row) bool { return !r.matches(sample, filtered) })
	want := map[string]int{}
	for _, object := range t.objects(rows) {
		want[toJSON(object)]++
	}
	got := map[string]int{}
	judge := func(status int, body Object) error {
		page, _ := body["rows"].([]any)
		for _, object := range page {
			got[toJSON(object)]++
		}
		if err := (Exchange{want: Object{"total": len(rows)}}).Judge(status, body); err != nil {
			return err
		}
		if request["pageToken"] = body["nextPageToken"]; request["pageToken"] != "" {
			return report.Expect(len(page) == request["pageSize"], "a short page has a token")
		}
		delete(request, "pageToken")
		return CompareCounts("selected rows", got, want)
	}
	for isFirst := true; isFirst || request["pageToken"] != nil; isFirst = false {
		a.call(Exchange{Method: t.reader("Select", x), Request: request, judge: judge})
	}
}
