package forms

import "testing"

// billed returns a run that has called the bank for ann, and then for bob.
func billed() (a *author, ann, bob *debit) {
	a = newAuthor(Plan{Forms: []string{persons, personKind}})
	a.program.Persons.Contact = "email"
	b := &billing{reference: "r", catches: true, view: RunView{State: "completed"}}
	for _, id := range []string{"ann", "bob"} {
		b.debits = append(b.debits, a.planBilled(b, &person{id: id, email: id + "@"}))
	}
	a.begin(b.debits...)
	return a, b.debits[0], b.debits[1]
}

func entryOf(d *debit, result string, count int) entry {
	return entry{d.person.id, d.subject, result, d.person.shown(d.memo), count}
}

func TestCallOfLivingPersonHasOneOutcome(t *testing.T) {
	a, ann, bob := billed()
	first, second := entryOf(ann, ann.Code(), 1), entryOf(bob, bob.Code(), 1)
	accepts := func(calls int, entries ...entry) bool {
		executed := map[Debit]int{ann.Debit: 1, bob.Debit: calls}
		return a.judgeDebits(personTables{Entries: entries}, executed) == nil
	}
	expect(t, []bool{
		accepts(1, first, second),
		accepts(2, first, second),
		accepts(0, first, second),
		accepts(1, first),
		accepts(1, first, entryOf(bob, ann.Code(), 1)),
		accepts(1, first, entryOf(bob, bob.Code(), 2)),
		accepts(1, first, entryOf(bob, "UNKNOWN", 1)),
	}, "[true,false,false,false,false,false,false]")
}

func TestEntryOfErasedPersonAgreesWithTheBank(t *testing.T) {
	a, ann, bob := billed()
	bob.person.isErased, bob.isOrphaned = true, true
	accepts := func(calls int, result, memo string) bool {
		entries := []entry{entryOf(ann, ann.Code(), 1), {"bob", "r", result, memo, 1}}
		executed := map[Debit]int{ann.Debit: 1, bob.Debit: calls}
		return a.judgeDebits(personTables{Entries: entries}, executed) == nil
	}
	expect(t, []bool{
		accepts(1, bob.Code(), ""), accepts(1, "UNKNOWN", ""), accepts(0, "FAILED_PRECONDITION", ""),
		accepts(1, bob.Code(), "bob@"), accepts(2, "UNKNOWN", ""), accepts(1, ann.Code(), ""),
		accepts(1, "FAILED_PRECONDITION", ""),
	}, "[true,true,true,false,false,false,false]")
	bob.mayBeSent = false
	expect(t, accepts(1, bob.Code(), ""), "false")
}

func TestRunIsParkedOnlyForReason(t *testing.T) {
	_, _, bob := billed()
	b := bob.billing
	b.view.State = "parked"
	var accepted []bool
	for _, change := range []func(){
		func() {},
		func() { bob.person.isErased, bob.isOrphaned, b.isRestored = true, true, true },
		func() { b.catches = false },
		func() { bob.person.isErased, bob.isOrphaned, b.isRestored = false, false, false },
	} {
		change()
		accepted = append(accepted, b.judge() == nil)
	}
	expect(t, accepted, "[false,false,true,false]")
}
