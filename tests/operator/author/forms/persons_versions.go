// A migration of the customers to a new table, by a conversion or by a rebuild from the events.

package forms

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"onebox/operator/report"
)

func init() {
	register(persons, form{name: "migrate-customers", write: writeMigration, request: migrate,
		percent: 40})
}

// migration replaces the table customers by the table clients.
type migration struct {
	// Version is 0 before the migration.
	Version              int
	Rebuilds, IsFinished bool
}

var customerTable = regexp.MustCompile(`\b(tx|reader|rows)\.customers\b`)

// writeCustomers declares the tables of customers.
func (p *program) writeCustomers(s *source, fields []string) {
	indexes := []string{`{ fields: ["email"] unique: true }`, `{ fields: ["name"] }`}
	if p.Persons.SwapsIndexes {
		slices.Reverse(indexes)
	}
	declare := func(row string, id int, name, options string) {
		s.message(row, append([]string{fmt.Sprintf(`option (onebox.table) = {
    id: %d name: %q key: ["id"]%s
    index: [%s]
  }`, id, name, options, list(indexes)), p.owner(row, "id")}, fields...)...)
	}
	switch m := p.Persons.Migration; {
	case m.Version == 0:
		id := p.Persons.ReplayID
		declare("Customer", cmp.Or(id, 13), "customers", when(id != 0, " from_events: true"))
	case m.IsFinished:
		declare("Client", 17, "clients", "")
	default:
		declare("Customer", 13, "customers", fmt.Sprint(" replaced_in_version: ", m.Version))
		declare("Client", 17, "clients", either(m.Rebuilds,
			fmt.Sprint(" rebuilt_in_version: ", m.Version), ` converted_from: "customers"`))
	}
}

// writeMigration changes the code of the other forms, so it is the last form of its part.
func writeMigration(_ *author, p *program, s *source) {
	m := p.Persons.Migration
	if m.Version == 0 {
		return
	}
	s.code = customerTable.ReplaceAllStringFunc(s.code, func(found string) string {
		tables := customerTable.FindStringSubmatch(found)[1]
		if m.IsFinished || !m.Rebuilds && tables != "rows" {
			return tables + ".clients"
		}
		return fmt.Sprintf("(%[1]s.version() < %[2]d ? %[1]s.customers : %[1]s.clients)",
			tables, m.Version)
	})
	if !m.IsFinished && !m.Rebuilds {
		s.codef(`convert(Customer, {
  convert: (customer) => ({ clients: customer }),
  restore: ({ clients }) => clients!,
});`)
	}
}

// migrate runs the whole procedure of the manual. No rollback leads to the time before it.
func migrate(a *author) {
	if a.program.Persons.Migration.Version > 0 || !a.oneIn(3) {
		return
	}
	next := *a.program
	// A rebuild would stop at the rows that an older version of apply has written in another way.
	next.Persons.Migration = migration{Version: a.raiseVersion(&next),
		Rebuilds: a.oneIn(2) && !a.has("rows") && !a.refusesEarlierCopies()}
	a.require(a.platform.Migrate(a.files(&next)))
	a.program, a.version, a.earlier = &next, next.Version, nil
	a.settlePersons()
	next.Persons.Migration.IsFinished = true
	refusal, err := a.platform.Push("remove-old-table", a.files(&next))
	a.require(err)
	a.require(report.Expect(refusal == "", "the removal of the old table is refused: %s", refusal))
	a.report.Count("migrations")
	a.audit()
}

// oldestVersion returns the option of the service that a finished migration needs.
func (m migration) oldestVersion() string {
	return when(m.IsFinished, fmt.Sprintf("oldest_version: %d ", m.Version))
}
