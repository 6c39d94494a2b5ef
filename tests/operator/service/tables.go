// The tables that migrations and added indexes change.

package service

import "fmt"

// Layout describes tables with one entry for each transfer. The zero value has no table.
type Layout struct {
	// Since is the version of apply that adds the tables.
	Since int
	// ByPayee puts the payee before the id in the key.
	ByPayee bool
	// IsSplit moves the amounts to a second table.
	IsSplit bool
	// Surplus is an error that apply adds to each amount.
	Surplus int
}

// Tables is the part of a version that needs versions of apply.
type Tables struct {
	// Oldest and Newest are 0 until a step raises them.
	Oldest, Newest int
	// The version Newest migrates from Old to New, if they differ.
	Old, New Layout
	// UniqueSince is the version that makes the codes of badges unique, or 0.
	UniqueSince int
}

// NextVersion skips version 2, which belongs to the further field of notes.
func (t Tables) NextVersion() int { return max(t.Newest, 2) + 1 }

// Table is a declaration in the schema.
type Table struct {
	ID               int
	Name, Key, Extra string
}

// Names returns the tables. The last one has the amounts.
func (l Layout) Names() (names []string) {
	if l.Since > 0 {
		names = append(names, fmt.Sprint("entries", l.Since))
	}
	if l.IsSplit {
		names = append(names, fmt.Sprint("amounts", l.Since))
	}
	return names
}

func (l Layout) declare(extra string) (tables []Table) {
	key := `"id"`
	if l.ByPayee {
		key = `"payee", "id"`
	}
	for i, name := range l.Names() {
		tables = append(tables, Table{100 + 2*l.Since + i, name, key, extra})
	}
	return tables
}

// Converts reports whether the migration is a conversion.
func (t Tables) Converts() bool { return t.New.IsSplit && !t.Old.IsSplit }

// Declared returns the old and the new tables.
func (t Tables) Declared() []Table {
	if t.Old == t.New {
		return t.New.declare("")
	}
	origin := fmt.Sprint("rebuilt_in_version: ", t.Newest)
	if t.Converts() {
		origin = fmt.Sprintf("converted_from: %q", t.Old.Names()[0])
	}
	old := t.Old.declare(fmt.Sprint("replaced_in_version: ", t.Newest))
	return append(old, t.New.declare(origin)...)
}
