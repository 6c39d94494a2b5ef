// Changes of the table of customers, whose push copies, converts or replays personal values.

package forms

import (
	"cmp"
	"fmt"
	"slices"
)

// customerTable describes the table. No change of it alters a row.
type customerTable struct {
	SwapsIndexes bool
	// At most one of these ids is set. It replaces the first id, and selects the source of the rows.
	ReplayID, ConversionID int
}

// change sometimes makes the next push fill the table.
func (t *customerTable) change(a *author) {
	switch a.random.IntN(4) {
	case 0:
		// A table has one source, and keeps that of a conversion.
		t.ReplayID = either(t.ConversionID == 0, a.newNumber(), 0)
	case 1:
		t.ReplayID, t.ConversionID = 0, a.newNumber()
	case 2:
		t.SwapsIndexes = !t.SwapsIndexes
	}
}

// customerLosses is never certain, because the new rows equal those that they replace.
func customerLosses(a *author, next *program) []Intent {
	was, now := a.program.Persons, next.Persons
	isReplaced := was.ReplayID != now.ReplayID || was.ConversionID != now.ConversionID
	return either(isReplaced, []Intent{lossOf("customers")}, nil)
}

func (p *program) writeCustomers(s *source, fields []string) {
	t := p.Persons.customerTable
	indexes := []string{`{ fields: ["email"] unique: true }`, `{ fields: ["name"] }`}
	if t.SwapsIndexes {
		slices.Reverse(indexes)
	}
	origin := when(t.ReplayID != 0, " from_events: true")
	if t.ConversionID != 0 {
		origin = ` from_rows: "customers"`
		s.codef("convert(Customer, (old) => ({ ...old }));")
	}
	option := fmt.Sprintf(`option (onebox.table) = {
    id: %d name: "customers" key: ["id"]%s
    index: [%s]
  }`, cmp.Or(t.ReplayID, t.ConversionID, 13), origin, list(indexes))
	s.message("Customer", append([]string{option, p.owner("Customer", "id")}, fields...)...)
}
