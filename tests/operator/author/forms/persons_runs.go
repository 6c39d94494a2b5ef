// A workflow that bills several customers in the order of a personal value. It can pause for a
// signal that names one more customer. Only the reasons of mayPark allow onebox to park such a run.

package forms

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"onebox/operator/report"
)

// runRetention is less than the time for which onebox keeps an ended run.
const runRetention = 6 * 24 * time.Hour

func init() {
	register("debits", form{name: "billing", write: writeBilling, weight: 3, percent: 90,
		request: func(a *author) { a.startBilling(a.oneIn(2)) }})
	register("billing",
		form{name: "resume-billing", isBasic: true, request: func(a *author) {
			if b := pick(a, a.billings, func(b *billing) bool { return b.isPaused }); b != nil {
				a.resumeBilling(b)
			}
		}},
		form{name: "uncaught-failure"},
		form{name: "open-handle", percent: 50},
		personMistake("forget-result-owner", lacksOwner, func(_ *author, c *personCode) {
			c.Ownerless = "Member"
		}),
		personMistake("sort-handles", namesCode, func(_ *author, c *personCode) {
			c.SortsInBody = true
		}),
		personMistake("test-handle", namesCode, func(_ *author, c *personCode) {
			c.TestsHandle = true
		}),
	)
}

type billing struct {
	id        any
	reference string
	begunAt   time.Time
	// debits are in the order of the run. The run waits for its signal before the position pause.
	debits []*debit
	pause  int
	// lostClaim is the call that a signal had caused before a restore.
	lostClaim *debit

	catches, isRestored bool
	// A closed run has ended, or the author has abandoned it.
	isPaused, isClosed bool
	view               RunView
}

func writeBilling(_ *author, p *program, s *source) {
	c := p.Persons
	s.method(rpc{name: "BillMembers", returns: "Billing", options: "workflow: true",
		request: []string{"repeated string ids = 1", "string reference = 2", "bool pauses = 3",
			"uint32 pause = 4", "bool catches = 5"}})
	s.message("Billing",
		"uint64 run = 1", "bool done = 2", "Answer response = 3", "string refusal = 4")
	s.message("Members", "repeated Member all = 1")
	s.message("Member", p.owner("Member", "id"), p.personal("string contact = 2"))
	s.method(rpc{name: "Claim", request: []string{"string id = 1", "uint64 run = 2"}})
	s.event("Claimed", 19, 1, p.owner("", "id"), p.personal("string contact = 2"))
	const sort = ".toSorted((a, b) => Number(a.contact > b.contact) - Number(a.contact < b.contact))"
	enter := `flow.record(Entered, { id, subject, result: code, memo: holder });`
	if c.OpensHandle {
		enter = `flow.transact("enter", (tx) => {
        const memo = ` + either(c.HasMarks, `tx.openPersonal(holder) ?? ""`, "holder") + `;
        tx.record(Entered, { id, subject, result: code, memo });
      });`
	}
	s.codef(`workflow(BillMembers, async (flow, { ids, reference, pauses, pause, catches }) => {
  const { all } = flow.transact("members", Members, (tx) => {
    const found = ids.map((id) => ({ id, contact: tx.customers.get(id)!.%[1]s }));
    return { all: found%[2]s };
  });
  const bill = async ({ id, contact }: (typeof all)[number], subject: string) => {%[4]s
    try {
      const { code, holder } = await flow.call(CreateDebit, %[5]s);
      %[6]s
    } catch (error) {
      if (!catches || !isFlowError(error)) throw error;
      flow.record(Entered, { id, subject, result: error.refusal, memo: contact });
    }
  };
  const members = all%[3]s;
  for (const member of members.slice(0, pause)) await bill(member, reference);
  if (pauses) await bill(await flow.signal(Claimed), reference + " claim");
  for (const member of members.slice(pause)) await bill(member, reference);
  return {};
});

feature(Claim, (tx, { id, run }) => {
  const contact = tx.customers.get(id)!.%[1]s;
  return { text: String(tx.signalWorkflow(run, Claimed, { id, contact })) };
});
apply(Claimed, () => {});`, c.Contact, when(!c.SortsInBody, sort), when(c.SortsInBody, sort),
		when(c.TestsHandle, "\n    if (!contact) return;"), debitCode, enter)
}

func (b *billing) members() []*person {
	return each(b.debits, func(d *debit) *person { return d.person })
}

func (b *billing) hasErasedMember() bool {
	return slices.ContainsFunc(b.members(), (*person).isGone)
}

// mayFail reports whether the failure of an erased person's call can end the function.
func (b *billing) mayFail() bool {
	return !b.catches && slices.ContainsFunc(b.debits, func(d *debit) bool {
		return d.isOrphaned && d.isBegun
	})
}

func (b *billing) mayPark() bool {
	ids := idsOf(b.members())
	slices.Sort(ids)
	// No key depends on a personal value, so only their order separates two calls for one person.
	repeatsPerson := len(slices.Compact(ids)) < len(b.debits)
	return b.mayFail() || b.isRestored && repeatsPerson
}

// mayOmit reports whether the state of the run explains a missing entry. b can be nil.
func (b *billing) mayOmit(d *debit) bool {
	return b != nil && (b.view.State == "parked" || b.view.State == "failed" && d.isOrphaned)
}

func (a *author) startBilling(pauses bool) {
	parties := a.drawParties(6)
	if pauses && a.oneIn(4) {
		// The signal names the only person of the run.
		parties = nil
	}
	b := &billing{reference: fmt.Sprint("billing", len(a.billings)+1), begunAt: a.now,
		catches: !a.sometimes("uncaught-failure")}
	for _, p := range parties {
		b.debits = append(b.debits, a.planBilled(b, p))
	}
	slices.SortStableFunc(b.debits, func(x, y *debit) int {
		return strings.Compare(x.Contact, y.Contact)
	})
	b.pause = either(pauses, a.random.IntN(len(parties)+1), len(parties))
	b.isPaused = pauses
	a.billings = append(a.billings, b)
	a.proceed(b, b.debits[:b.pause], func() {
		b.id = a.call(Exchange{Method: "BillMembers", Request: Object{"ids": idsOf(parties),
			"reference": b.reference, "pauses": pauses, "pause": b.pause, "catches": b.catches}})["run"]
	})
}

func (a *author) planBilled(b *billing, p *person) *debit {
	d := a.planDebit(p, b.reference)
	d.billing = b
	return d
}

// planClaim returns the call for a living customer, or nil.
func (a *author) planClaim(b *billing) *debit {
	p := pick(a, a.customers, (*person).isLiving)
	if p == nil {
		return nil
	}
	d := a.planBilled(b, p)
	d.subject += " claim"
	return d
}

func (a *author) claim(b *billing, d *debit) {
	a.call(Exchange{Method: "Claim", Request: Object{"id": d.person.id, "run": b.id},
		want: Object{"text": "true"}})
}

func (a *author) resumeBilling(b *billing) {
	d := a.planClaim(b)
	if d == nil {
		return
	}
	repeatsClaim := b.lostClaim != nil && b.lostClaim.person == d.person
	if repeatsClaim {
		// The call is equal to the lost one, so the bank must execute only one of them.
		a.debits = slices.DeleteFunc(a.debits, func(other *debit) bool { return other == b.lostClaim })
	}
	b.debits = slices.Insert(b.debits, b.pause, d)
	b.isPaused = false
	if !b.isRestored {
		a.proceed(b, b.debits[b.pause:], func() { a.claim(b, d) })
		return
	}
	a.begin(b.debits[b.pause:]...)
	a.claim(b, d)
	// The first call is the claim. Only its record at the bank can belong to another customer.
	mayBeExecuted := repeatsClaim
	a.require(a.platform.Await(func() error {
		isDecided, err := a.platform.DecideParkedDebit(mayBeExecuted)
		if isDecided {
			a.report.Count("calls that were parked after a signal")
			mayBeExecuted = true
		}
		return cmp.Or(err, a.hasStopped(b))
	}))
	a.settlePersons()
}

// loseEnd lets a paused run end in writes that a restore will lose.
func (a *author) loseEnd(b *billing) {
	if b.lostClaim = a.planClaim(b); b.lostClaim == nil {
		return
	}
	a.expose(b.lostClaim)
	for _, d := range b.debits[b.pause:] {
		a.expose(d)
	}
	a.claim(b, b.lostClaim)
	a.require(a.platform.Await(func() error { return a.hasStopped(b) }))
}

func (a *author) hasStopped(b *billing) error {
	view, err := a.platform.ShowRun(b.id)
	return report.Expect(err == nil && view.State != "running", "%s runs: %v", b.reference, err)
}

// proceed makes a run take the next calls. On its way to the end, the bank can delay one of them.
func (a *author) proceed(b *billing, next []*debit, trigger func()) {
	delayed := pick(a, next, func(d *debit) bool { return d.person.isLiving() && d.Contact != "" })
	if b.isPaused || !a.has("delay-debits") || a.oneIn(4) || delayed == nil {
		a.begin(next...)
		trigger()
		a.settlePersons()
		return
	}
	last := slices.IndexFunc(next, func(d *debit) bool {
		return d.person.isLiving() && d.Contact == delayed.Contact
	})
	a.begin(next[:last+1]...)
	a.platform.DelayDebits(Delay{Contact: delayed.Contact, Throttles: a.oneIn(3)})
	trigger()
	a.require(a.platform.Await(func() error {
		if a.platform.HasDelayedDebit() {
			return nil
		}
		return a.hasStopped(b)
	}))
	a.disturb(b.members())
	a.begin(next...)
	a.platform.ReleaseDebits()
	a.settlePersons()
}

// judgeBillings reads the state of each open run.
func (a *author) judgeBillings() (err error) {
	for _, b := range a.billings {
		if b.isClosed {
			continue
		}
		if b.view, err = a.platform.ShowRun(b.id); err != nil {
			return err
		}
		if err := b.judge(); err != nil {
			return err
		}
	}
	return nil
}

// judge accepts a failed run only if it has dropped no work for a living person.
func (b *billing) judge() error {
	want := either(b.isPaused, "running", "completed")
	dropsWork := slices.ContainsFunc(b.debits, func(d *debit) bool {
		return !d.isBegun && !d.isOrphaned
	})
	state := b.view.State
	isExcused := state == "parked" && b.mayPark() || state == "failed" && b.mayFail() && !dropsWork
	return report.Expect(state == want || isExcused,
		"the run %v of %s is %s, and not %s: %s%s", b.id, b.reference, state, want, b.view.Problem,
		b.view.Reason)
}

// closeBillings abandons parked runs, so that they do not stop a push.
func (a *author) closeBillings() {
	for _, b := range a.billings {
		if b.isClosed || b.isPaused && b.view.State != "parked" && b.view.State != "failed" {
			continue
		}
		b.isClosed, b.isPaused = true, false
		a.report.Count(b.view.State + " runs " + either(b.hasErasedMember(), "with", "without") +
			" erased persons")
		if b.view.State == "parked" {
			a.require(a.platform.AbandonRun(b.id))
		}
	}
}
