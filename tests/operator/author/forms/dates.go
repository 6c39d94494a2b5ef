// Expressions on a Date, with the results of Node in the time zone UTC.

package forms

import (
	"fmt"
	"strings"
	"time"
)

const (
	isoLayout  = "2006-01-02T15:04:05.000Z"
	dateLayout = "Mon Jan 02 2006"
	timeLayout = "15:04:05 GMT+0000 (Coordinated Universal Time)"
	httpLayout = "Mon, 02 Jan 2006 15:04:05 GMT"
)

// expression uses a Date d, and a small integer n.
type expression struct {
	code   string
	result func(d time.Time, n int) any
}

var dateTexts = []expression{
	formats("d.toISOString()", isoLayout),
	formats("d.toJSON()", isoLayout),
	formats("d.toUTCString()", httpLayout),
	formats(`d.toLocaleDateString("en-US")`, "1/2/2006"),
	formats(`d.toLocaleString("en-GB")`, "02/01/2006, 15:04:05"),
	formats(`d.toLocaleTimeString("de-DE")`, "15:04:05"),
}

var dateHalves = []expression{
	formats("d.toDateString()", dateLayout),
	formats("d.toTimeString()", timeLayout),
}

var dateStrings = []expression{
	formats("d.toString()", dateLayout+" "+timeLayout),
	formats(`"" + d`, dateLayout+" "+timeLayout),
}

var dateFields = []expression{
	{"d.getTime()", func(d time.Time, _ int) any { return d.UnixMilli() }},
	{"d.getMonth()", func(d time.Time, _ int) any { return int(d.Month()) - 1 }},
	{"d.getDay()", func(d time.Time, _ int) any { return int(d.Weekday()) }},
	{"d.getHours()", func(d time.Time, _ int) any { return d.Hour() }},
	{"d.getMilliseconds()", func(d time.Time, _ int) any { return d.Nanosecond() / 1e6 }},
	formats("[d.getFullYear(), d.getDate(), d.getMinutes(), d.getSeconds()]", "2006,2,4,5"),
	{"d.getTimezoneOffset()", func(time.Time, int) any { return 0 }},
	{"structuredClone(d) instanceof Date", func(time.Time, int) any { return true }},
}

var dateArithmetic = []expression{
	moves("d.setDate(d.getDate() + n)",
		func(d time.Time, n int) time.Time { return d.AddDate(0, 0, n) }),
	moves("d.setMonth(d.getMonth() + n)",
		func(d time.Time, n int) time.Time { return d.AddDate(0, n, 0) }),
	moves("d.setFullYear(d.getFullYear() + n)", func(d time.Time, n int) time.Time {
		return d.AddDate(n, 0, 0)
	}),
	moves("d.setHours(n, 0, 0, 0)", func(d time.Time, n int) time.Time {
		return time.Date(d.Year(), d.Month(), d.Day(), n, 0, 0, 0, time.UTC)
	}),
	moves("d.getFullYear(), d.getMonth() + 1, n", func(d time.Time, n int) time.Time {
		return time.Date(d.Year(), d.Month()+1, n, 0, 0, 0, 0, time.UTC)
	}),
	moves("d", func(d time.Time, _ int) time.Time { return d }),
}

// parsedLayouts has the forms of ISO 8601, and common English ones.
var parsedLayouts = []string{
	isoLayout, httpLayout, dateLayout, "2006-01-02", "2006-01", "2006-01-02T15:04",
	"2006-01-02 15:04:05", "2006-01-02T15:04:05-07:00",
	"January 2, 2006", "Jan 2, 2006 3:04 PM", "2 Jan 2006 15:04", "1/2/2006", "2006/01/02 15:04:05",
	"1/2/2006, 3:04:05 PM", "Mon Jan 02 2006 15:04:05 GMT-0700",
}

// spacedZoneLayouts has the texts of Git, Ruby and BigQuery.
var spacedZoneLayouts = []string{"2006-01-02 15:04:05 -0700", "2006-01-02 15:04:05 UTC"}

func init() {
	register("", form{name: "dates"})
	register("dates",
		evaluation("date-texts", "FormatDate", dateTexts),
		evaluation("date-halves", "HalveDate", dateHalves),
		evaluation("date-to-string", "PrintDate", dateStrings),
		evaluation("date-fields", "SplitDate", dateFields),
		evaluation("date-arithmetic", "MoveDate", dateArithmetic),
		form{name: "date-parsing", write: writeParse, request: parseDate(parsedLayouts), weight: 2},
	)
	register("date-parsing", form{name: "date-spaced-zone", request: parseDate(spacedZoneLayouts)})
}

func formats(code, layout string) expression {
	return expression{code, func(d time.Time, _ int) any { return d.Format(layout) }}
}

func moves(arguments string, move func(time.Time, int) time.Time) expression {
	return expression{"new Date(" + arguments + ").toISOString()",
		func(d time.Time, n int) any { return move(d, n).Format(isoLayout) }}
}

func (a *author) drawDate() time.Time {
	day := time.Date(pick(a, []int{1969, 1970, 2000, 2028, 2100}), time.Month(1+a.random.IntN(12)),
		pick(a, []int{0, 1, 9, 29}), pick(a, []int{0, 9, 12, 23}), 0, 0, 0, time.UTC)
	return day.Add(time.Duration(a.random.IntN(3_600_000)) * time.Millisecond)
}

// evaluation returns a form whose query evaluates the expression that its request names.
func evaluation(name, method string, expressions []expression) form {
	write := func(_ *author, _ *program, s *source) {
		s.method(rpc{name: method, options: readOnly,
			request: []string{"string code = 1", "google.protobuf.Timestamp at = 2", "int32 n = 3"}})
		cases := each(expressions, func(e expression) string {
			return fmt.Sprintf("  if (code === '%s') return { text: String(%[1]s) };\n", e.code)
		})
		s.codef(`query(%s, (_, { code, at, n }) => {
  const d = toDate(at!);
%s  return { text: "" };
});`, method, strings.Join(cases, ""))
	}
	return form{name: name, write: write, request: func(a *author) {
		e := pick(a, expressions)
		d := a.drawDate()
		n := a.random.IntN(60) - 20
		a.call(Exchange{Method: method, Request: Object{"code": e.code, "at": d, "n": n},
			want: Object{"text": fmt.Sprint(e.result(d, n))}})
	}}
}

func writeParse(_ *author, _ *program, s *source) {
	s.method(rpc{name: "ParseDate", options: readOnly, request: []string{"string text = 1"}})
	s.codef(`query(ParseDate, (_, { text }) => ({ text: String(new Date(text).toJSON()) }));`)
}

func parseDate(layouts []string) func(*author) {
	return func(a *author) {
		layout := pick(a, layouts)
		zone := time.FixedZone("", pick(a, []int{0, 60, 330, -480})*60)
		text := a.drawDate().In(zone).Format(layout)
		parsed, err := time.Parse(layout, text)
		a.require(err)
		a.call(Exchange{Method: "ParseDate", Request: Object{"text": text},
			want: Object{"text": parsed.UTC().Format(isoLayout)}})
	}
}
