// The losses that an edit intends. The author accepts no others, and a refusal must name each one
// that takes a stored value.

package forms

import (
	"fmt"
	"slices"
	"strings"

	"onebox/operator/author/losses"
)

// Intent is a loss that follows from the difference of two programs.
type Intent struct {
	// names has the names under which a refusal can list the loss.
	names []string
	// field selects the losses whose text has this word, if their names are unknown.
	field string
	// isCertain is set if the model has a value that the edit takes.
	isCertain bool
}

func lossOf(names ...string) Intent { return Intent{names: names} }

func (i Intent) certainIf(condition bool) Intent {
	i.isCertain = condition
	return i
}

func (i Intent) covers(l losses.Loss) bool {
	return slices.Contains(i.names, l.Name) ||
		slices.Contains(word.FindAllString(l.Name+" "+l.Text, -1), i.field)
}

// Intends reports whether the author accepts all losses of a refusal.
func (c Circumstances) Intends(listed []losses.Loss) bool {
	return len(listed) > 0 && !slices.ContainsFunc(listed, func(l losses.Loss) bool {
		return !slices.ContainsFunc(c.Intents, func(i Intent) bool { return i.covers(l) })
	})
}

// hasAccepted counts the loss of a table for each of its fields.
func (o Outcome) hasAccepted(i Intent) bool {
	return slices.ContainsFunc(o.Accepted, func(l losses.Loss) bool {
		isInside := func(name string) bool { return strings.HasPrefix(name, l.Name+".") }
		return i.covers(l) || slices.ContainsFunc(i.names, isInside)
	})
}

func (a *author) intents(next *program) (all []Intent) {
	for _, f := range a.forms() {
		if f.loses != nil {
			all = append(all, f.loses(a, next)...)
		}
	}
	return all
}

// noteUnnamed keeps the failure until the next edit, so that requests can show the damage first.
func (a *author) noteUnnamed(edit string, intents []Intent, o Outcome) {
	for _, i := range intents {
		if i.isCertain && !o.hasAccepted(i) && a.unnamedLoss == nil {
			a.unnamedLoss = fmt.Errorf("%s has lost %s, and has named only %v",
				edit, i.names[0], each(o.Accepted, func(l losses.Loss) string { return l.Name }))
		}
	}
}

func (a *author) requireNamedLosses() {
	a.check = "edits"
	a.require(a.unnamedLoss)
}
