// The losses of a push or a rollback that changes tables.

package forms

import (
	"fmt"
	"reflect"
	"slices"
)

func tableLosses(a *author, next *program) (all []Intent) {
	for _, old := range a.program.Tables {
		counts, parts := fmt.Sprint("counts", old.Number), fmt.Sprint("parts", old.Number)
		i := slices.IndexFunc(next.Tables, func(t *table) bool { return t.Number == old.Number })
		if i < 0 {
			all = append(all, lossOf(old.accessor(), counts, parts))
			continue
		}
		t := next.Tables[i]
		all = append(all, a.fieldLosses(old, t)...)
		// The requests of the readers number the fields of the key.
		if key := old.Indexes[0]; !reflect.DeepEqual(key, t.Indexes[0]) {
			for _, name := range old.readers(key) {
				all = append(all, lossOf("queries:"+name))
			}
		}
		// A rollback may delete a table that follows from events or from other rows.
		isPush := !a.isRollback(next)
		if old.CountID != 0 && old.CountID != t.CountID {
			isDropped := isPush && t.CountID == 0
			all = append(all, lossOf(counts).certainIf(isDropped && a.deletions[old.Number] > 0))
		}
		if old.Parts != nil && t.Parts == nil {
			all = append(all, lossOf(parts).certainIf(isPush && old.Parts.Rows > 0))
		}
		if old.ID != t.ID {
			all = append(all, lossOf(old.accessor()))
		}
	}
	return all
}

func (a *author) fieldLosses(old, next *table) (all []Intent) {
	responses := lossOf("responses:Put"+old.name(), "responses:Update"+old.name())
	for _, f := range old.Fields {
		successor := &field{Type: f.Type}
		i := slices.IndexFunc(next.Fields, func(g *field) bool { return g.Number == f.Number })
		if i >= 0 {
			successor = next.Fields[i]
		}
		isRemoved := func(message int) bool {
			return f.Names[message].exists() && !successor.Names[message].exists()
		}
		if isRemoved(inRow) {
			hasValue := slices.ContainsFunc(a.sorted(old, old.Indexes[0]), func(r row) bool {
				return toJSON(r.value(f)) != toJSON(f.kind().omitted)
			})
			isCertain := hasValue && f.Names[inRow].Backfill == ""
			all = append(all, responses,
				lossOf(f.Names[inRow].below(old.accessor())...).certainIf(isCertain))
		}
		if isRemoved(inEvent) {
			all = append(all, lossOf(f.Names[inEvent].below("events:"+old.name()+"Put")...))
		}
		if isRemoved(inRequest) {
			all = append(all, responses)
		}
		if successor.Type != f.Type {
			// Clients receive a wider integer as a string.
			all = append(all, responses, Intent{field: fieldName(f.Number)},
				Intent{field: f.Names[inRow].Code}, Intent{field: f.Names[inEvent].Code})
		}
	}
	return all
}

// below returns the names that the loss of a field can have.
func (n naming) below(parent string) []string {
	return []string{parent + "." + n.Public, parent + "." + n.Code}
}

// convertsAgain recognizes a conversion that a lagging cluster could get without an earlier one.
func convertsAgain(a *author, next *program) bool {
	was, now := a.program.Persons.ConversionID, next.Persons.ConversionID
	return was != 0 && now > was || slices.ContainsFunc(next.Tables, func(t *table) bool {
		return t.Conversion != "" && t.ID != t.Number
	})
}
