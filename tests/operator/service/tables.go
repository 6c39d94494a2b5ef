// The tables that pushes add, convert, replay and drop.

package service

import (
	"cmp"
	"fmt"
)

// Layout describes tables with one entry for each transfer. The zero value has no table.
type Layout struct {
	// Number selects the ids of the tables. A push fills them if it is new.
	Number int
	// IsDropped leaves no table.
	IsDropped bool
	// Source is the table whose rows the push converts. Without one, the push replays the events.
	Source string
	// ByPayee puts the payee before the id in the key.
	ByPayee bool
	// IsSplit moves the amounts to a second table.
	IsSplit bool
	// Surplus is an error that apply adds to each amount.
	Surplus int
}

// Table is a declaration in the schema.
type Table struct {
	ID                         int
	Message, Name, Key, Origin string
}

// Names returns the tables. The last one has the amounts.
func (l Layout) Names() (names []string) {
	if l.Number > 0 && !l.IsDropped {
		names = append(names, "entries")
	}
	if l.IsSplit {
		names = append(names, "amounts")
	}
	return names
}

func firstID(number int) int { return 100 + 2*number }

// EarlierIDs returns all ids that the layouts with lower numbers can have used.
func (l Layout) EarlierIDs() (ids []int) {
	for id := firstID(1); id < firstID(l.Number); id++ {
		ids = append(ids, id)
	}
	return ids
}

// Declared returns the declarations of the tables.
func (l Layout) Declared() (tables []Table) {
	var key, origin string
	if l.ByPayee {
		key = `"payee", `
	}
	if l.Source != "" {
		origin = fmt.Sprintf("from_rows: %q", l.Source)
	}
	for i, name := range l.Names() {
		tables = append(tables, Table{firstID(l.Number) + i, []string{"Entry", "Amount"}[i], name,
			key + `"id"`, cmp.Or(origin, "from_events: true")})
	}
	return tables
}
