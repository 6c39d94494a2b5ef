// Exports and erasures of persons, and the keyring that a cluster without encryption adds for them.

package steps

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"

	"onebox/operator/cluster"
	"onebox/operator/report"
)

var personSteps = []kind{
	{name: "erase-person", run: erasePerson, weight: 5, needs: isTypeScript,
		verbs: "person erase, person export, person status", overlaps: true},
	{name: "add-keyring", run: addKeyring, weight: 2, verbs: "keyring setup, keyring activate"},
}

// person is a row of the table members.
type person struct{ tenant, id, name string }

func (w *world) keyringHolders() []*cluster.Machine {
	return w.Machines(cluster.Node, cluster.Site, cluster.Mirror)
}

func addKeyring(w *world) {
	if !w.HasKeyring() {
		w.require(w.AddKeyring())
		w.Report.Check(report.VerbsTakeEffect, report.Expect(w.Run("keyring activate").Err != nil,
			"the keyring is active before any node has it"))
		for _, m := range w.keyringHolders() {
			w.require(cmp.Or(m.Stop(), w.Start(m)))
			w.heal()
		}
	}
	// The verb must keep the keyring that the nodes have.
	w.must("keyring setup")
	w.must("keyring activate")
	w.eraseWithReceipt(person{tenant: w.tenant(), id: w.load.Name("nobody")})
}

func erasePerson(w *world) {
	tenant := w.tenant()
	erased, kept := w.enrol(tenant), w.enrol(tenant)
	w.expectName(erased, erased.name)
	members := []person{erased, kept, w.enrol(tenant)}
	w.random.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	mailing := w.beginMailing(members)
	if w.flip() {
		w.post(tenant, "/v1/members:leave", cluster.Object{"id": erased.id})
		w.expectName(erased, "")
	}
	if w.HasKeyring() {
		w.eraseWithReceipt(erased)
	} else {
		w.must("person erase", erased.id, "--tenant", tenant, "--yes", "--rows-only")
	}
	w.expectName(erased, "")
	w.expectName(kept, kept.name)
	w.endMailing(mailing, members, erased)
	w.expect(w.answers(erased.enrolment(), http.StatusBadRequest))
	// The steps since then may have moved, rebuilt or restored these persons.
	for _, earlier := range w.erased {
		w.Report.Eventually(report.PersonsErased, w.exports(earlier, false))
	}
	if w.HasKeyring() {
		w.erased = append(w.erased, erased)
	}
}

// beginMailing starts a run over the members, and returns while its first call waits.
func (w *world) beginMailing(members []person) (run string) {
	var ids []string
	for _, p := range members {
		ids = append(ids, p.id)
	}
	w.load.Provider.DelaysMails.Store(true)
	run = w.beginRun(members[0].tenant, "/v1/mailings", cluster.Object{"ids": ids})
	w.await(func() error {
		return report.Expect(len(w.load.Provider.Mails(ids[0])) > 0, "%v has no mail", members[0])
	})
	return run
}

// endMailing checks the calls, the timers and the lookups of the members after an erasure.
func (w *world) endMailing(run string, members []person, erased person) {
	w.load.Provider.DelaysMails.Store(false)
	w.Report.Eventually(report.PersonsErased, w.reaches(erased.tenant, run, "completed"))
	for _, p := range members {
		mails := w.load.Provider.Mails(p.id)
		isRight := slices.Equal(mails, []string{p.name})
		found := p
		if p == erased {
			// Only the first mail can have left before the erasure.
			isRight = len(mails) == 0 || p == members[0] && isRight
			found = person{}
		}
		w.Report.Check(report.PersonsErased, report.Expect(isRight, "%v has the mails %q", p, mails))
		row := cluster.Request{Tenant: p.tenant, Path: "/v1/members/" + p.id}
		w.Report.Eventually(report.PersonsErased, w.returns(row, member{p.id, found.name, 1}))
		lookup := cluster.Request{Tenant: p.tenant, Path: "/v1/members:find",
			Body: cluster.Object{"name": p.name}}
		want := member{found.id, found.name, min(1, len(found.id))}
		w.Report.Eventually(report.PersonsErased, w.returns(lookup, want))
	}
}

// member has the fields of a row that its timer writes.
type member struct {
	ID, Greeting string
	Greetings    int
}

func (w *world) returns(request cluster.Request, want member) func() error {
	return func() error {
		var got member
		reply := w.Send(request)
		err := reply.Decode(&got)
		return cmp.Or(err, report.Expect(got == want, "expected %+v in %v", want, reply))
	}
}

func (p person) enrolment() cluster.Request {
	body := cluster.Object{"id": p.id, "name": p.name}
	return cluster.Request{Tenant: p.tenant, Path: "/v1/members", Body: body}
}

func (w *world) enrol(tenant string) person {
	p := person{tenant, w.load.Name("member"), w.load.Name("Ada")}
	w.call(p.enrolment())
	return p
}

// expectName checks the export, the row on each process, and the mirror.
func (w *world) expectName(p person, name string) {
	w.Report.Eventually(report.PersonsErased, w.exports(p, name != ""))
	request := cluster.Request{Tenant: p.tenant, Path: "/v1/members/" + p.id, IsStale: true}
	for _, request.To = range w.Machines(cluster.Node, cluster.Gateway, cluster.Site) {
		w.Report.Eventually(report.PersonsErased, func() error {
			var row struct{ Name string }
			reply := w.Send(request)
			err := reply.Decode(&row)
			return cmp.Or(err, report.Expect(row.Name == name, "expected %q in %v", name, reply))
		})
	}
	for _, m := range w.Machines(cluster.Mirror) {
		w.Report.Eventually(report.PersonsErased, func() error {
			row, err := cluster.QueryFile(m.Database(), "select name from members where id = '"+p.id+"'")
			return cmp.Or(err, report.Expect(row == name+"\n", "the mirror has %q, not %q", row, name))
		})
	}
}

// exports returns the condition that the export of a person has the name, or lacks it.
func (w *world) exports(p person, hasName bool) func() error {
	return func() error {
		export := w.Run("person export", p.id, "--tenant", p.tenant)
		return cmp.Or(export.Err, report.Expect(strings.Contains(export.Out, p.name) == hasName,
			"expected %v for the name of %v in its export: %s", hasName, p, export.Out))
	}
}

// eraseWithReceipt also waits for the keyrings that the receipt omits, and renews the spare copy.
func (w *world) eraseWithReceipt(p person) {
	spare := w.must("keyring show").Out
	receipt := w.must("person erase", p.id, "--tenant", p.tenant, "--yes").Out
	w.Report.Check(report.PersonsErased, report.Expect(p.name == "" || !strings.Contains(receipt, p.name),
		"the receipt has the name: %s", receipt))
	w.require(os.WriteFile(w.Path("receipt"), []byte(receipt), 0o644))
	key := regexp.MustCompile(`public key: (\S+)`).FindStringSubmatch(spare)
	w.require(report.Expect(key != nil, "the keyring shows no public key: %s", spare))
	w.must("keyring verify", w.Path("receipt"), "--public-key", key[1])
	status := w.must("person status", p.id, "--tenant", p.tenant).Out
	w.Report.Check(report.PersonsErased, report.Expect(strings.HasPrefix(status, "erased at") &&
		(!strings.Contains(status, "present") || strings.Contains(receipt, "NOT CONFIRMED")),
		"after the receipt: %s", status))
	w.destroyedKeys++
	for _, m := range w.keyringHolders() {
		w.Report.Eventually(report.PersonsErased, func() error {
			shown := w.RunAt(cluster.Place{Machine: m}, "keyring show").Out
			return report.Expect(strings.HasSuffix(shown, fmt.Sprint("persons: ", w.destroyedKeys)),
				"after %d erasures, %s has %s", w.destroyedKeys, m.Name, shown)
		})
	}
	w.await(func() error { return w.CopyKeyring(w.nodes()[0], w.Desk) })
}
