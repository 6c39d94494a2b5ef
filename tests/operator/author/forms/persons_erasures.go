// Erasures, and the other work of an operator that personal values must survive.

package forms

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"onebox/operator/report"
)

const (
	erasePerson = "erase-person"
	restoresMax = 2
	movesMax    = 2
)

func init() {
	register(persons,
		form{name: erasePerson, write: writeErase, request: eraseAnybody, weight: 2, percent: 90},
		form{name: "activate-keyring", request: func(a *author) {
			a.activateKeyring()
			a.settlePersons()
		}},
		form{name: "crash"},
		form{name: "restore", request: restore, percent: 60},
		form{name: "move-tenant", percent: 30,
			request: func(a *author) {
				a.moveTenant()
				a.settlePersons()
			}},
	)
	register(erasePerson, form{name: "erase-with-verb"}, form{name: "erase-older-than-marks"})
	register("erase-with-verb", form{name: "lose-erasure"})
}

func writeErase(_ *author, p *program, s *source) {
	c := p.Persons
	if !c.HasMarks {
		return
	}
	s.method(rpc{name: "ErasePerson", request: []string{"string id = 1", "bool is_guest = 2"}})
	kind := fmt.Sprintf(", request.isGuest ? %q : %q", c.GuestKind, c.CustomerKind)
	s.codef(`feature(ErasePerson, (tx, request) => {
  tx.erasePerson(request.id%s);
  return {};
});`, when(c.hasTwoKinds(), kind))
}

func (a *author) isErasable(p *person) bool {
	return a.has(erasePerson) && a.program.Persons.HasMarks && p.isLiving() &&
		(!p.isOlderThanMarks || a.has("erase-older-than-marks"))
}

// eraseAnybody prefers the persons for whom a timer or a run waits.
func eraseAnybody(a *author) {
	var awaited []*person
	for _, r := range a.reminders {
		if !r.hasFired {
			awaited = append(awaited, r.person)
		}
	}
	for _, d := range a.debits {
		if d.billing != nil && d.billing.isPaused {
			awaited = append(awaited, d.person)
		}
	}
	if a.oneIn(3) || !a.eraseOneOf(awaited...) {
		a.eraseOneOf(slices.Concat(a.customers, a.guests)...)
	}
	a.settlePersons()
}

// eraseOneOf erases with the verb or with a feature. It returns false if nobody can be erased.
func (a *author) eraseOneOf(candidates ...*person) bool {
	p := pick(a, candidates, a.isErasable)
	if p == nil {
		return false
	}
	if a.oneIn(3) && a.has("erase-with-verb") {
		a.eraseWithVerb(p)
	} else {
		a.noteErasure(p)
		a.call(Exchange{Method: "ErasePerson", Request: Object{"id": p.id, "isGuest": p.isGuest}})
	}
	if a.has("find-customers") && p.email != "" {
		a.find(p.email, p.name)
	}
	return true
}

func (a *author) eraseWithVerb(p *person) {
	c := a.program.Persons
	a.noteErasure(p)
	kind := when(c.hasTwoKinds(), either(p.isGuest, c.GuestKind, c.CustomerKind))
	a.require(a.platform.Erase(p.id, kind))
}

func (a *author) noteErasure(p *person) {
	p.isErased = true
	a.hasErased = true
	a.report.Count("erased persons")
	for _, d := range a.debits {
		if d.person == p && !d.isSettled {
			d.isOrphaned = true
			a.report.Count("erased persons' " + either(d.isBegun, "waiting", "planned") + " calls")
			a.exposeSuccessors(d)
		}
	}
}

// exposeSuccessors notes that an erasure ends a waiting call, so that its run makes the next ones.
func (a *author) exposeSuccessors(d *debit) {
	if b := d.billing; b != nil && d.isBegun && !b.isPaused {
		for _, next := range b.debits {
			next.mayBeSent = next.mayBeSent || next.person.isLiving()
		}
	}
}

// disturb runs while the bank delays calls for some of the persons.
func (a *author) disturb(concerned []*person) {
	for range a.random.IntN(3) {
		a.eraseOneOf(concerned...)
	}
	switch choice := a.random.IntN(8); {
	case choice == 0 && a.has("crash"):
		a.require(a.platform.Crash())
	case choice == 1 && a.has("activate-keyring"):
		a.activateKeyring()
	case choice == 2 && a.has("move-tenant"):
		a.moveTenant()
	}
}

func (a *author) activateKeyring() {
	if !a.hasKeyring {
		a.hasKeyring = true
		a.require(a.platform.ActivateKeyring())
	}
}

func (a *author) moveTenant() {
	if a.moves < movesMax {
		a.moves++
		a.require(a.platform.MoveTenant())
	}
}

// restore loses the end of a run, whose calls the bank remembers, and an erasure, which the keyring
// remembers. The run then takes its steps again. No other part has a write to lose.
func restore(a *author) {
	if a.restores == restoresMax || a.oneIn(2) {
		return
	}
	a.restores++
	if a.has("billing") {
		a.startBilling(true)
	}
	b := pick(a, a.billings, func(b *billing) bool { return b.isPaused && !b.hasErasedMember() })
	a.require(a.platform.Settle(func() error { return nil }))
	a.require(a.platform.Backup())
	concerned := a.customers
	if b != nil {
		a.loseEnd(b)
		concerned = append(b.members(), pick(a, a.customers))
	}
	p := pick(a, concerned, a.isErasable)
	if a.sometimes("lose-erasure") && p != nil && a.hasKeyring {
		a.eraseWithVerb(p)
	}
	a.require(a.platform.Restore())
	a.report.Count("restores")
	for _, other := range a.billings {
		other.isRestored = other.isRestored || !other.isClosed
	}
	if b != nil {
		if a.oneIn(3) {
			a.eraseOneOf(concerned...)
		}
		a.resumeBilling(b)
	}
	a.audit()
}

// searchOutputs looks for the values that only erased persons have ever had.
func (a *author) searchOutputs() {
	secrets := slices.DeleteFunc(slices.Sorted(maps.Keys(a.holders)), func(value string) bool {
		return value == "" || slices.ContainsFunc(a.holders[value], (*person).isLiving)
	})
	if len(secrets) == 0 {
		return
	}
	search := func(source, text string) {
		for line := range strings.Lines(text) {
			for _, secret := range secrets {
				a.require(report.Expect(!strings.Contains(line, secret),
					"%s shows the erased value %q: %s", source, secret, line))
			}
		}
	}
	text, err := a.platform.PrintRecords()
	a.require(err)
	search("`events`, `timers` or `log`", text)
	for _, b := range a.billings {
		if b.hasErasedMember() && a.now.Sub(b.begunAt) < runRetention {
			view, err := a.platform.ShowRun(b.id)
			a.require(err)
			search("the journal of "+b.reference, view.Text)
		}
	}
}
