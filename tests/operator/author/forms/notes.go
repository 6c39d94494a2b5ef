// Timers, replies and workflows have no caller. They record notes, which a table counts.

package forms

import (
	"cmp"
	"fmt"

	"onebox/operator/report"
)

// needNotes declares the event Noted, which has the fields part and text.
func (s *source) needNotes() {
	if s.declares("Noted") {
		return
	}
	s.event("Noted", 10, 1, "string part = 1", "string text = 2")
	s.message("Note", `option (onebox.table) = { id: 10 name: "notes" key: ["part", "text"] }`,
		"string part = 1", "string text = 2", "uint32 count = 3")
	s.method(rpc{name: "CountNotes", returns: "Counts", options: readOnly,
		request: []string{"string part = 1"}})
	s.message("Counts", "map<string, uint32> counts = 1")
	s.codef(`apply(Noted, (rows, { part, text }) => {
  rows.notes.put({ part, text, count: (rows.notes.get(part, text)?.count ?? 0) + 1 });
});

query(CountNotes, (reader, { part }) => ({
  counts: new Map(reader.notes.byPart(part).map((note) => [note.text, note.count] as const)),
}));`)
}

func (d *data) note(part, format string, values ...any) {
	if d.notes[part] == nil {
		d.notes[part] = map[string]int{}
	}
	d.notes[part][fmt.Sprintf(format, values...)]++
}

// auditNotes waits until the current part has the notes of the model.
func auditNotes(a *author) {
	a.await(Exchange{Method: "CountNotes", Request: Object{"part": a.check},
		judge: func(status int, body Object) error {
			got := map[string]int{}
			counts, _ := body["counts"].(Object)
			for text, count := range counts {
				number, _ := count.(float64)
				got[text] = int(number)
			}
			return cmp.Or(report.Expect(status == 200, "CountNotes: %d %s", status, toJSON(body)),
				CompareCounts("notes", got, a.notes[a.check]))
		}})
}

// await repeats a query until it has the right response, or the background work has ended.
func (a *author) await(x Exchange) {
	x.IsAudit = true
	a.require(a.platform.Settle(func() error {
		_, err := a.platform.Call(x)
		return err
	}))
}
