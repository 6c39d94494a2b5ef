// Outside calls with personal fields, and the judge of their results. The call for a living person
// has one right outcome. If its person is erased before it has ended, it has several.

package forms

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"onebox/operator/report"
)

// partiesMax bounds the persons of a collection. At least as many customers are alive.
const partiesMax = 4

func init() {
	register(persons, form{name: "debits", write: writeDebit, percent: 95})
	register("debits",
		form{name: "collect", write: writeCollect, request: collect, weight: 2},
		form{name: "delay-debits", percent: 95},
		form{name: "omit-owner", percent: 50},
		personMistake("forget-call-owner", lacksOwner, func(_ *author, c *personCode) {
			c.Ownerless = "CreateDebit"
		}),
		personMistake("mark-decline", "`reason`", func(_ *author, c *personCode) {
			c.HasPersonalDecline = true
		}),
	)
	register("collect", form{name: "declined-debit"})
}

// debit is one call to the bank, and the entry that records its result.
type debit struct {
	Debit
	person        *person
	subject, memo string
	// billing is nil for the call of a feature.
	billing *billing

	// A call is begun once the service should make it, and settled once the audit has seen its end.
	isBegun, isSettled bool
	// isOrphaned is set if the person was erased before the call was settled.
	isOrphaned bool
	// mayBeSent is set if the bank may have received the contact while the person lived.
	mayBeSent bool
}

func writeDebit(_ *author, p *program, s *source) {
	option := fmt.Sprintf(`option (onebox.call) = {
    endpoint: "bank" post: "/debits" returns: "DebitReceipt" error: "Decline"%s
  }`, when(p.omitsOwner(), ` omit: ["customer"]`))
	s.message("CreateDebit", option, p.owner("CreateDebit", "customer"), "string reference = 2",
		p.personal("string contact = 3"))
	s.message("Decline",
		either(p.Persons.HasPersonalDecline, p.personal("string holder = 2"), "string code = 1"))
	s.message("DebitReceipt", "string code = 1", p.personal("string holder = 2"))
}

func (p *program) omitsOwner() bool { return p.Persons.HasMarks && p.Persons.OmitsOwner }

// debitCode is the request of a call, from the variables id, reference and contact.
const debitCode = "{ customer: id, reference, contact }"

// planDebit reads the contact of the person, as the service does at this moment.
func (a *author) planDebit(p *person, reference string) *debit {
	contact := p.shown(either(a.program.Persons.Contact == "email", p.email, p.name))
	d := &debit{Debit: Debit{Reference: reference, Contact: contact}, person: p, subject: reference,
		memo: contact, isOrphaned: p.isErased}
	a.debits = append(a.debits, d)
	return d
}

// expose notes that the active program may send the call from now on.
func (a *author) expose(d *debit) {
	d.Customer = when(!a.program.omitsOwner(), d.person.id)
	d.mayBeSent = d.mayBeSent || d.person.isLiving()
}

func (a *author) begin(debits ...*debit) {
	for _, d := range debits {
		a.expose(d)
		d.isBegun = true
	}
}

// drawParties returns some customers, of whom few are erased.
func (a *author) drawParties(countMax int) (parties []*person) {
	for len(slices.DeleteFunc(slices.Clone(a.customers), (*person).isGone)) < partiesMax {
		a.save(a.newPerson(false), a.newValue())
	}
	for range 1 + a.random.IntN(countMax) {
		mayBeErased := a.oneIn(6)
		p := pick(a, a.customers, func(p *person) bool {
			return (mayBeErased || p.isLiving()) && !slices.Contains(parties, p)
		})
		if p != nil {
			parties = append(parties, p)
		}
	}
	return parties
}

func idsOf(parties []*person) []string {
	return each(parties, func(p *person) string { return p.id })
}

// writeCollect has a reply that records a derived value, and the whole customer again.
func writeCollect(_ *author, p *program, s *source) {
	s.method(rpc{name: "Collect",
		request: []string{"repeated string ids = 1", "string reference = 2"}})
	s.method(rpc{name: "Collected", grant: onlyService, request: []string{
		p.owner("", "id"), "string reference = 2", "DebitReceipt response = 3", "string refusal = 4",
		"string reason = 5"}})
	s.codef(`feature(Collect, (tx, { ids, reference }) => {
  for (const id of ids) {
    const contact = tx.customers.get(id)!.%s;
    tx.callEndpoint(CreateDebit, %s, { reply: [Collected, { id, reference }] });
  }
  return {};
});

feature(Collected, (tx, { id, reference, response, refusal }) => {
  const customer = tx.customers.get(id)!;
  const memo = "Receipt for " + (response?.holder ?? "nobody");
  tx.record(CustomerSaved, { ...customer, payments: customer.payments + 1 });
  tx.record(Entered, { id, subject: reference, result: response?.code ?? refusal, memo });
  return {};
});`, p.Persons.Contact, debitCode)
}

func collect(a *author) {
	parties := a.drawParties(partiesMax)
	isDeclined := a.oneIn(2) && a.sometimes("declined-debit")
	reference := fmt.Sprint("collection", len(a.debits), when(isDeclined, " "+declined))
	for _, p := range parties {
		d := a.planDebit(p, reference)
		d.memo = "Receipt for " + either(d.IsDeclined(), "nobody", d.Contact)
		a.begin(d)
	}
	delays := a.sometimes("delay-debits") && slices.ContainsFunc(parties, (*person).isLiving)
	if delays {
		a.platform.DelayDebits(Delay{Throttles: a.oneIn(2)})
	}
	a.call(Exchange{Method: "Collect",
		Request: Object{"ids": idsOf(parties), "reference": reference}})
	if delays {
		a.require(a.platform.Await(func() error {
			return report.Expect(a.platform.HasDelayedDebit(), "the bank has no call of %s", reference)
		}))
		a.disturb(parties)
		a.platform.ReleaseDebits()
	}
	a.settlePersons()
}

// judgeDebits compares the entries of all calls, and then the records of the bank.
func (a *author) judgeDebits(tables personTables, executed map[Debit]int) error {
	required, optional := map[Debit]int{}, map[Debit]int{}
	var faults []string
	for _, d := range a.debits {
		got := tables.entry(d.person, d.subject)
		request, err := d.judge(got)
		if err != nil {
			faults = append(faults, err.Error())
		}
		if d.isOrphaned && d.IsDeclined() {
			// The entry does not show which request the bank has received.
			request, got = nil, nil
		}
		if request != nil {
			required[*request]++
		}
		// FAILED_PRECONDITION states that the call had no effect, which only a restore can make untrue.
		isDenied := got != nil && got.Result == "FAILED_PRECONDITION" &&
			(d.billing == nil || !d.billing.isRestored)
		if d.mayBeSent && !isDenied && (request == nil || *request != d.Debit) {
			optional[d.Debit]++
		}
	}
	all := maps.Clone(required)
	maps.Copy(all, executed)
	for request := range all {
		count := executed[request]
		if count < required[request] || count > required[request]+optional[request] {
			faults = append(faults, fmt.Sprintf("the bank has executed %+v %d times, and not %d",
				request, count, required[request]))
		}
	}
	slices.Sort(faults)
	return report.Expect(faults == nil, "%s", strings.Join(faults, "\n"))
}

// judge returns the request that the bank must have executed for this entry, if any.
func (d *debit) judge(got *entry) (*Debit, error) {
	if got == nil {
		return nil, report.Expect(!d.isBegun || d.billing.mayOmit(d),
			"%s has no entry for %s", d.subject, d.person.id)
	}
	want := entry{d.person.id, d.subject, d.Code(), d.person.shown(d.memo), 1}
	request := &d.Debit
	switch {
	case !d.isBegun:
		return nil, fmt.Errorf("the entry %+v exists before its call", *got)
	case !d.isOrphaned || got.Result == want.Result && d.mayBeSent:
	case got.Result == "UNKNOWN" && d.mayBeSent:
		want.Result, request = got.Result, nil
	default:
		want.Result, request = "FAILED_PRECONDITION", nil
	}
	return request, report.Expect(*got == want, "got the entry %+v, want %+v", *got, want)
}
