// Requests that write and find the rows of persons: customers, their addresses, and guests.

package forms

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"onebox/operator/report"
)

func init() {
	register(persons,
		form{name: "save-customer", write: writeSave, request: saveCustomer, weight: 4, isBasic: true,
			prepare: func(a *author) {
				a.random = randomFor(a.plan.Seed, "first customers")
				a.check = persons
				for range 4 {
					a.save(a.newPerson(false), a.newValue())
				}
			}},
		form{name: "retry-save", request: retrySave},
		form{name: "find-customers", write: writeFind, request: findCustomers, weight: 2},
		form{name: "addresses", write: writeAddresses, request: changeAddresses, weight: 3},
		form{name: "guests", write: writeGuests, request: visit},
	)
	register("guests",
		form{name: "register-guest", request: registerGuest, isBasic: true},
		form{name: "copy-in-apply", write: writeCopy, request: copyInApply, percent: 50},
	)
	register("addresses", personMistake("compare-handles", namesCode, func(_ *author, c *personCode) {
		c.ComparesInApply = true
	}))
}

// savedRequest is a request whose response has personal fields.
type savedRequest struct {
	Exchange
	response personRow
	at       time.Time
	hasMarks bool
}

// newPerson gives guests the ids of customers if they are of another kind.
func (a *author) newPerson(isGuest bool) *person {
	prefix := when(!a.program.Persons.hasTwoKinds(), either(isGuest, "g", "c"))
	number := 1 + len(either(isGuest, a.guests, a.customers))
	return &person{id: fmt.Sprint(prefix, number), isGuest: isGuest}
}

// customerWith returns the living customer who has the email, or nil.
func (a *author) customerWith(email string) *person {
	i := slices.IndexFunc(a.customers, func(p *person) bool {
		return p.isLiving() && p.email == email
	})
	if i < 0 {
		return nil
	}
	return a.customers[i]
}

// drawEmail returns a new email, that of any customer, or the empty one. An erased customer can
// keep the empty email in the index, because it is no personal value.
func (a *author) drawEmail() string {
	email := a.newValue()
	if p := pick(a, a.customers); a.oneIn(3) {
		email = when(!a.oneIn(4), p.email)
	}
	isDoubtful := email == "" && slices.ContainsFunc(a.customers, func(p *person) bool {
		return p.isErased && p.email == ""
	})
	return either(isDoubtful, a.newValue(), email)
}

func writeSave(_ *author, p *program, s *source) {
	fields := []string{p.owner("", "id"), p.personal("string email = 2"),
		p.personal("string name = 3")}
	s.method(rpc{name: "SaveCustomer", returns: "SavedCustomer",
		request: append(fields, "bool looks_up = 4")})
	s.message("SavedCustomer", fields...)
	s.codef(`feature(SaveCustomer, (tx, { id, email, name, looksUp }) => {
  if (looksUp && (tx.customers.byEmail(email)?.id ?? id) !== id) refuse("ALREADY_EXISTS", "taken");
  tx.record(CustomerSaved, { id, email, name, payments: tx.customers.get(id)?.payments ?? 0 });
  return { id, email, name };
});`)
}

func saveCustomer(a *author) {
	p := either(a.oneIn(3), pick(a, a.customers), a.newPerson(false))
	a.save(p, either(p.isErased, a.newValue(), a.drawEmail()))
}

// save leaves a taken email to the lookup of the feature, or to the unique index.
func (a *author) save(p *person, email string) {
	name := a.drawValue()
	a.give(p, email, name)
	x := Exchange{Method: "SaveCustomer", Key: fmt.Sprint("save", a.random.Uint64()),
		Request: Object{"id": p.id, "email": email, "name": name, "looksUp": a.oneIn(2)},
		want:    Object{"id": p.id, "email": email, "name": name}}
	if other := a.customerWith(email); other != nil && other != p {
		x.refusal = "ALREADY_EXISTS"
	} else if p.isErased {
		x.refusal = "FAILED_PRECONDITION"
	}
	a.call(x)
	if x.refusal == "" {
		p.email, p.name = email, name
		p.lastSave = &savedRequest{x, personRow{Email: email, Name: name}, a.now,
			a.program.Persons.HasMarks}
		if !slices.Contains(a.customers, p) {
			a.customers = append(a.customers, p)
		}
	}
}

// retrySave expects the stored response. A new mark changes the fingerprint of a request.
func retrySave(a *author) {
	p := pick(a, a.customers, func(p *person) bool {
		return p.lastSave != nil && p.lastSave.at == a.now &&
			p.lastSave.hasMarks == a.program.Persons.HasMarks
	})
	if p != nil {
		x, first := p.lastSave.Exchange, p.lastSave.response
		x.want = Object{"id": p.id, "email": p.shown(first.Email), "name": p.shown(first.Name)}
		a.call(x)
	}
}

func writeFind(_ *author, p *program, s *source) {
	s.method(rpc{name: "FindCustomers", returns: "FoundCustomers", options: readOnly,
		request: []string{p.personal("string email = 1"), p.personal("string name = 2")}})
	s.message("FoundCustomers", "string with_email = 1", "repeated string with_name = 2")
	s.codef(`query(FindCustomers, (reader, { email, name }) => ({
  withEmail: reader.customers.byEmail(email)?.id ?? "",
  withName: reader.customers.byName(name).map(({ id }) => id).toArray(),
}));`)
}

func findCustomers(a *author) { a.find(a.drawEmail(), pick(a, a.customers).name) }

// find ignores the erased customers among those with an empty name.
func (a *author) find(email, name string) {
	var want struct {
		WithEmail string
		WithName  []string
	}
	got := want
	if p := a.customerWith(email); p != nil {
		want.WithEmail = p.id
	}
	var ignored []string
	for _, p := range a.customers {
		if p.isLiving() && p.name == name {
			want.WithName = append(want.WithName, p.id)
		} else if p.isErased && name == "" {
			ignored = append(ignored, p.id)
		}
	}
	slices.Sort(want.WithName)
	request := Object{"email": email, "name": name}
	a.call(Exchange{Method: "FindCustomers", Request: request,
		judge: func(status int, body Object) error {
			json.Unmarshal([]byte(toJSON(body)), &got)
			got.WithName = slices.DeleteFunc(got.WithName, func(id string) bool {
				return slices.Contains(ignored, id)
			})
			return report.Expect(status == 200 && fmt.Sprint(got) == fmt.Sprint(want),
				"FindCustomers %s\ngot:  %d %s\nwant: %+v", toJSON(request), status, toJSON(body), want)
		}})
}

func writeAddresses(_ *author, p *program, s *source) {
	fields := []string{p.owner("", "id"), p.personal("string address = 2")}
	s.method(rpc{name: "ToggleAddress", request: fields})
	s.event("AddressAdded", 15, 1, fields...)
	s.event("AddressRemoved", 16, 1, append(fields, "uint32 position = 3")...)
	s.codef(`feature(ToggleAddress, (tx, { id, address }) => {
  const position = tx.books.get(id)?.addresses.indexOf(address) ?? -1;
  if (position < 0) tx.record(AddressAdded, { id, address });
  else tx.record(AddressRemoved, { id, address, position });
  return { text: position < 0 ? "added" : "removed" };
});

apply(AddressAdded, (rows, { id, address }) => {
  rows.books.put({ id, addresses: [...(rows.books.get(id)?.addresses ?? []), address] });
});

apply(AddressRemoved, (rows, removed) => {
  const addresses = rows.books.get(removed.id)!.addresses.filter(%s);
  if (addresses.length > 0) rows.books.put({ id: removed.id, addresses });
  else rows.books.delete(removed.id);
});`, either(p.Persons.ComparesInApply, "(address) => address !== removed.address",
		"(_, position) => position !== removed.position"))
}

// changeAddresses adds addresses, or removes one that is as old as possible.
func changeAddresses(a *author) {
	p := pick(a, a.customers[:min(6, len(a.customers))], (*person).isLiving)
	if p == nil {
		return
	}
	if len(p.addresses) > 1 && !a.oneIn(3) {
		a.toggleAddress(p, p.addresses[a.random.IntN(2)])
	} else {
		for range 3 {
			a.toggleAddress(p, a.drawValue())
		}
	}
	a.settlePersons()
}

func (a *author) toggleAddress(p *person, address string) {
	a.give(p, address)
	position := slices.Index(p.addresses, address)
	a.call(Exchange{Method: "ToggleAddress", Request: Object{"id": p.id, "address": address},
		want: Object{"text": either(position < 0, "added", "removed")}})
	if position < 0 {
		p.addresses = append(p.addresses, address)
	} else {
		p.addresses = slices.Delete(p.addresses, position, position+1)
	}
}

func writeGuests(_ *author, p *program, s *source) {
	fields := []string{p.ownerOfKind(p.Persons.GuestKind, "", "id"), p.personal("string email = 2")}
	s.method(rpc{name: "Visit", request: fields})
	s.event("Visited", 17, 1, fields...)
	s.method(rpc{name: "Register", request: []string{"string id = 1", "string guest = 2"}})
	s.codef(`feature(Visit, (tx, guest) => {
  tx.record(Visited, guest);
  return {};
});
apply(Visited, (rows, guest) => rows.guests.put(guest));

feature(Register, (tx, { id, guest }) => {
  const { email } = tx.guests.get(guest)!;
  tx.record(CustomerSaved, { id, email, name: email, payments: 0 });
  return {};
});`)
}

func visit(a *author) {
	p := a.newPerson(true)
	p.email = a.drawEmail()
	a.give(p, p.email)
	a.call(Exchange{Method: "Visit", Request: Object{"id": p.id, "email": p.email}})
	a.guests = append(a.guests, p)
}

// convertGuest makes a customer with the email of a guest. The guest stays a person of its own.
func (a *author) convertGuest(send func(request Object) (isAccepted bool)) {
	guest := pick(a, a.guests, func(p *person) bool {
		return p.isLiving() && p.email != "" && a.customerWith(p.email) == nil
	})
	if guest == nil {
		return
	}
	p := a.newPerson(false)
	p.email, p.name = guest.email, guest.email
	if send(Object{"id": p.id, "guest": guest.id}) {
		a.give(p, p.email)
		a.customers = append(a.customers, p)
		if a.oneIn(2) {
			a.eraseOneOf(p, guest)
		}
	}
	a.settlePersons()
}

func registerGuest(a *author) {
	a.convertGuest(func(request Object) bool {
		a.call(Exchange{Method: "Register", Request: request})
		return true
	})
}

func writeCopy(_ *author, p *program, s *source) {
	fields := []string{p.owner("", "id"), "string guest = 2"}
	s.method(rpc{name: "CopyGuest", request: fields})
	s.event("GuestCopied", 18, 1, fields...)
	s.codef(`feature(CopyGuest, (tx, request) => {
  tx.record(GuestCopied, request);
  return { text: "copied" };
});

apply(GuestCopied, (rows, { id, guest }) => {
  const { email } = rows.guests.get(guest)!;
  rows.customers.put({ id, email, name: email, payments: 0 });
});`)
}

// copyInApply accepts a failure if the fields have marks. A success must change the owner.
func copyInApply(a *author) {
	a.convertGuest(func(request Object) bool {
		return a.call(Exchange{Method: "CopyGuest", Request: request,
			judge: func(status int, body Object) error {
				return report.Expect(status == 200 || status >= 400 && a.program.Persons.HasMarks,
					"CopyGuest: %d %s", status, toJSON(body))
			}})["text"] == "copied"
	})
}
