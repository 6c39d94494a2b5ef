// Personal fields: their marks, the persons of the model, and the audit of both invariants. The
// model stores clear values and has no keys. An erasure only empties the values of one person.

package forms

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"onebox/operator/report"
)

const (
	persons    = "persons"
	personKind = "person-kind"
	addMarks   = "add-marks"

	// lacksOwner and namesCode match the refusals of wrong edits.
	lacksOwner = "does not name its person"
	namesCode  = `src/shop\.ts[:(]\d+`
)

func init() {
	register("", form{name: persons, draw: drawPersons, write: writePersons, audit: auditPersons,
		loses: customerLosses})
	register(persons,
		// Without this form, a project has no marks.
		form{name: personKind, isBasic: true},
		// The first version of a plan with this form has no marks.
		form{name: addMarks, edit: markFields, percent: 40},
	)
	register(personKind,
		form{name: "two-kinds"},
		personMistake("forget-owner", lacksOwner, func(a *author, c *personCode) {
			c.Ownerless = pick(a, []string{"Book", "CustomerSaved", "Entry", "Entered"})
		}),
		form{name: "change-kind", refusal: "person_kind", edit: func(_ *author, next *program) bool {
			next.Persons.CustomerKind = "client"
			return next.Persons.HasMarks
		}},
	)
}

// personCode describes the part of a program that has personal fields.
type personCode struct {
	HasMarks                bool
	CustomerKind, GuestKind string
	// Contact is the field of a customer that calls carry: the unique email, or the shared name.
	Contact                 string
	OmitsOwner, OpensHandle bool
	customerTable

	// onebox refuses these mistakes if the fields have marks.
	ComparesInApply, SortsInBody, TestsHandle, HasPersonalDecline bool
	// Ownerless names a message whose owner lacks its mark.
	Ownerless string
}

// personData is the model of the part.
type personData struct {
	customers, guests []*person
	// holders has all persons to whom a request has ever given a value.
	holders   map[string][]*person
	reminders []*reminder
	debits    []*debit
	billings  []*billing

	hasErased, hasKeyring bool
	restores, moves       int
}

type person struct {
	id          string
	isGuest     bool
	email, name string
	addresses   []string
	// lastSave is nil until a request has saved the customer.
	lastSave *savedRequest
	isErased bool
	// isOlderThanMarks is set if the log has values of the person in clear text.
	isOlderThanMarks bool
}

func (p *person) isLiving() bool { return !p.isErased }
func (p *person) isGone() bool   { return p.isErased }

// shown returns a value of the person as each answer must have it.
func (p *person) shown(value string) string { return when(p.isLiving(), value) }

// invariant names the promise that a failure of the part breaks.
func (a *author) invariant() string {
	return either(a.hasErased, "an erasure touches one person", "marks change nothing")
}

func drawPersons(a *author) {
	a.holders = map[string][]*person{}
	hasKinds := a.has("two-kinds")
	a.program.Persons = personCode{
		HasMarks:     a.has(personKind) && !a.has(addMarks),
		CustomerKind: either(hasKinds, "customer", "person"),
		GuestKind:    either(hasKinds, "guest", "person"),
		Contact:      either(a.oneIn(2), "email", "name"),
		OmitsOwner:   a.has("omit-owner"),
		OpensHandle:  a.has("open-handle"),
	}
}

func markFields(a *author, next *program) bool {
	if next.Persons.HasMarks || !a.has(personKind) {
		return false
	}
	next.Persons.HasMarks = true
	for _, p := range slices.Concat(a.customers, a.guests) {
		p.isOlderThanMarks = true
	}
	return true
}

// personMistake returns an edit that onebox must refuse. The edit adds any missing marks.
func personMistake(name, refusal string, edit func(*author, *personCode)) form {
	return form{name: name, refusal: refusal, edit: func(a *author, next *program) bool {
		next.Persons.HasMarks = true
		edit(a, &next.Persons)
		return a.has(personKind)
	}}
}

func (c personCode) hasTwoKinds() bool { return c.GuestKind != "person" }

// personal returns the declaration of a field, with the mark if the program has marks.
func (p *program) personal(field string) string {
	return field + when(p.Persons.HasMarks, " [(onebox.field).personal = true]")
}

// owner returns the declaration of the field 1 of a message, which has the id of a customer.
func (p *program) owner(message, name string) string {
	return p.ownerOfKind(p.Persons.CustomerKind, message, name)
}

func (p *program) ownerOfKind(kind, message, name string) string {
	mark := fmt.Sprintf("person_kind = %q", kind)
	isMarked := p.Persons.HasMarks && (message == "" || message != p.Persons.Ownerless)
	return "string " + name + " = 1" + when(isMarked, " [(onebox.field)."+mark+"]")
}

// writePersons declares the tables. Timers, replies and runs record their results as entries.
func writePersons(_ *author, p *program, s *source) {
	const table = `option (onebox.table) = { id: %d name: %q key: [%s] }`
	email := p.personal("string email = 2")
	customer := []string{email, p.personal("string name = 3"), "uint32 payments = 4"}
	p.writeCustomers(s, customer)
	s.message("ShownCustomer", slices.Insert(customer, 0, p.owner("", "id"))...)
	s.event("CustomerSaved", 13, 1, slices.Insert(customer, 0, p.owner("CustomerSaved", "id"))...)
	s.message("Guest", fmt.Sprintf(table, 14, "guests", `"id"`),
		p.ownerOfKind(p.Persons.GuestKind, "Guest", "id"), email)
	s.message("Book", fmt.Sprintf(table, 15, "books", `"id"`),
		p.owner("Book", "id"), p.personal("repeated string addresses = 2"))
	entry := []string{"string subject = 2", "string result = 3", p.personal("string memo = 4")}
	s.message("Entry", slices.Concat([]string{fmt.Sprintf(table, 16, "entries", `"id", "subject"`),
		p.owner("Entry", "id")}, entry, []string{"uint32 count = 5"})...)
	s.event("Entered", 14, 1, slices.Insert(entry, 0, p.owner("Entered", "id"))...)
	s.method(rpc{name: "ShowPersons", returns: "Persons", options: readOnly})
	s.message("Persons", "repeated ShownCustomer customers = 1", "repeated Guest guests = 2",
		"repeated Book books = 3", "repeated Entry entries = 4")
	s.codef(`apply(CustomerSaved, (rows, customer) => rows.customers.put(customer));

apply(Entered, (rows, entry) => {
  const count = (rows.entries.get(entry.id, entry.subject)?.count ?? 0) + 1;
  rows.entries.put({ ...entry, count });
});

query(ShowPersons, (reader) => ({
  customers: reader.customers.all().toArray(),
  guests: reader.guests.all().toArray(),
  books: reader.books.all().toArray(),
  entries: reader.entries.all().toArray(),
}));`)
}

// personRow is a row of customers, guests or books.
type personRow struct {
	ID, Email, Name string   `json:",omitempty"`
	Payments        int      `json:",omitempty"`
	Addresses       []string `json:",omitempty"`
}

type entry struct {
	ID, Subject, Result, Memo string
	Count                     int
}

// personTables is the response of ShowPersons.
type personTables struct {
	Customers, Guests, Books []personRow
	Entries                  []entry
}

func (t personTables) entry(p *person, subject string) *entry {
	i := slices.IndexFunc(t.Entries, func(e entry) bool {
		return e.ID == p.id && e.Subject == subject
	})
	if i < 0 {
		return nil
	}
	return &t.Entries[i]
}

// compareRows judges all rows, except the entries of calls.
func (a *author) compareRows(tables personTables) error {
	got, want := map[string]int{}, map[string]int{}
	for name, rows := range map[string][]personRow{
		"customer": tables.Customers, "guest": tables.Guests, "book": tables.Books} {
		for _, r := range rows {
			got[fmt.Sprint(name, r)]++
		}
	}
	for _, p := range a.customers {
		want[fmt.Sprint("customer", a.rowOf(p))]++
		if len(p.addresses) > 0 {
			want[fmt.Sprint("book", personRow{ID: p.id, Addresses: each(p.addresses, p.shown)})]++
		}
	}
	for _, p := range a.guests {
		want[fmt.Sprint("guest", a.rowOf(p))]++
	}
	for _, e := range tables.Entries {
		if strings.HasPrefix(e.Subject, "reminder") {
			got[fmt.Sprint("entry", e)]++
		}
	}
	for _, r := range a.reminders {
		if r.hasFired {
			want[fmt.Sprint("entry", entry{r.person.id, r.subject, "", r.person.shown(r.text), 1})]++
		}
	}
	return CompareCounts("rows", got, want)
}

func (r personRow) String() string { return strings.ReplaceAll(toJSON(r), `"`, "'") }

func (a *author) rowOf(p *person) personRow {
	r := personRow{ID: p.id, Email: p.shown(p.email), Name: p.shown(p.name)}
	for _, d := range a.debits {
		if d.person == p && d.billing == nil {
			r.Payments++
		}
	}
	return r
}

// settlePersons waits until the rows, the runs and the records of the bank are right.
func (a *author) settlePersons() {
	a.await(Exchange{Method: "ShowPersons", Request: Object{},
		judge: func(status int, body Object) error {
			var tables personTables
			return cmp.Or(report.Expect(status == 200, "ShowPersons: %d %s", status, toJSON(body)),
				json.Unmarshal([]byte(toJSON(body)), &tables), a.judgeBillings(),
				a.judgeDebits(tables, a.platform.Debits()), a.compareRows(tables))
		}})
	for _, d := range a.debits {
		d.isSettled = d.isBegun
	}
	a.closeBillings()
}

func auditPersons(a *author) {
	a.settlePersons()
	a.searchOutputs()
}

// give notes that a request names the person as the owner of the values.
func (a *author) give(p *person, values ...string) {
	for _, value := range values {
		a.holders[value] = append(a.holders[value], p)
	}
}

// newValue returns a text that no other text contains. Its first letter gives it a random order.
func (a *author) newValue() string {
	return fmt.Sprintf("%c%d@example.com", 'a'+a.random.IntN(26), len(a.holders))
}

// drawValue returns a new value, one that persons share, or the empty one.
func (a *author) drawValue() string {
	return pick(a, []string{a.newValue(), a.newValue(), "Ann Lee", "Ann Lee", "Zoë Wu", ""})
}
