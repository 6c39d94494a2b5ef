// Migrations and an added unique index. Each step leaves a version without a migration.

package steps

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/plan"
	"onebox/operator/report"
	"onebox/operator/service"
)

var tableSteps = []kind{
	{name: "add-table", run: addTable, weight: 2, needs: isTypeScript,
		verbs: "migrate start, migrate switch, migrate back, migrate cancel, migrate finish"},
	{name: "change-key", run: changeKey, weight: 2, needs: isTypeScript},
	{name: "split-table", run: splitTable, weight: 2, needs: isTypeScript},
	{name: "correct-apply", run: correctApply, weight: 2, needs: isTypeScript},
	{name: "drop-table", run: dropTable, weight: 2, needs: isTypeScript},
	{name: "add-unique-index", run: addUniqueIndex, weight: 2, needs: isTypeScript, verbs: "indexes check"},
}

// addTable replaces the entries, if they exist.
func addTable(w *world) {
	w.migrate(service.Layout{Since: w.version.Tables.NextVersion(), Surplus: 1})
}

// nextLayout creates a single table of entries if necessary. It returns an equal successor.
func (w *world) nextLayout() service.Layout {
	if len(w.version.Tables.New.Names()) != 1 {
		addTable(w)
	}
	layout := w.version.Tables.New
	layout.Since = w.version.Tables.NextVersion()
	return layout
}

func changeKey(w *world) {
	layout := w.nextLayout()
	layout.ByPayee = !layout.ByPayee
	w.migrate(layout)
}

func splitTable(w *world) {
	layout := w.nextLayout()
	layout.IsSplit = true
	w.migrate(layout)
}

func correctApply(w *world) {
	layout := w.nextLayout()
	layout.Surplus = 0
	w.migrate(layout)
}

func dropTable(w *world) {
	if w.version.Tables.New.Since == 0 {
		addTable(w)
	}
	w.migrate(service.Layout{})
}

// migrate tries a layout on one tenant, often takes a way back, and then completes the migration.
func (w *world) migrate(layout service.Layout) {
	w.completeMigration()
	next := w.version
	next.Tables.New, next.Tables.Newest = layout, next.Tables.NextVersion()
	w.insistOn(next)
	w.disturb()
	w.startMigration()
	tenant := w.tenant()
	w.must("migrate switch", "--tenant", tenant)
	w.linger()
	w.expectEntries(layout, tenant)
	if verb := plan.Pick(w.random, "", "migrate back", "migrate cancel"); verb != "" {
		w.must(verb)
		w.expectEntries(next.Tables.Old, load.Tenants...)
		w.disturb()
	}
	w.completeMigration()
}

// disturb moves a tenant, restores a backup, or begins a fault. No tenant may have switched.
func (w *world) disturb() {
	w.heal()
	switch fault := plan.Pick(w.random, faultSteps...); w.random.IntN(4) {
	case 0:
		moveTenant(w)
	case 1:
		backup(w)
	default:
		if fault.fits(w.Topology) {
			fault.run(w)
		}
	}
}

func (w *world) startMigration() {
	if !w.load.LacksOldEvents || w.version.Tables.Converts() {
		w.must("migrate start")
		return
	}
	w.await(func() error {
		result := w.Run("migrate start", "--compacted", w.Desk.Archive())
		// A survivor with all old events begins a timeline that needs no compacted stream.
		if result.Err != nil && strings.Contains(result.Text, "has no compacted stream") {
			result = w.Run("migrate start")
		}
		return result.Err
	})
}

// completeMigration also serves after a rollback or a recovery has brought a migration back.
func (w *world) completeMigration() {
	next := w.version
	if next.Tables.Old == next.Tables.New {
		return
	}
	if w.Run("migrate finish", "--wipe-after", "1s").Err != nil {
		w.startMigration()
		w.mustAt(w.checkout(next), "push", "--migrate")
		w.must("migrate finish", "--wipe-after", "1s")
	}
	w.await(func() error {
		status := w.Run("migrate status", "--json")
		return cmp.Or(status.Err,
			report.Expect(!strings.Contains(status.Out, `"finished"`), "the old rows stay"))
	})
	for _, name := range next.Tables.Old.Names() {
		w.expect(w.answers(sqlRequest(lab, "select * from "+name), http.StatusBadRequest))
	}
	next.Tables.Old, next.Tables.Oldest = next.Tables.New, next.Tables.Newest
	w.insistOn(next)
	w.expectVersion(next, load.Tenants...)
	w.expectEntries(next.Tables.New, load.Tenants...)
}

func sqlRequest(tenant, query string) cluster.Request {
	body := cluster.Object{"query": query}
	return cluster.Request{Tenant: tenant, Path: cluster.AdminPath + "sql", Body: body}
}

// expectEntries compares the entries with the transfers, which the audit compares with the model.
func (w *world) expectEntries(layout service.Layout, tenants ...string) {
	names := layout.Names()
	for i, name := range names {
		amount := "0"
		if i == len(names)-1 {
			amount = fmt.Sprint("amount + ", layout.Surplus)
		}
		query := fmt.Sprintf(`select id from (select id, amount as value from %s
			union all select id, %s from transfers) group by id, value having count(*) != 2 limit 5`,
			name, amount)
		for _, tenant := range tenants {
			var wrong struct{ Rows [][]string }
			w.await(func() error { return w.Send(sqlRequest(tenant, query)).Decode(&wrong) })
			w.Report.Check(report.TablesFollowEvents, report.Expect(len(wrong.Rows) == 0,
				"%s of %s differs from the transfers %v", name, tenant, wrong.Rows))
		}
	}
}

// addUniqueIndex adds the index over two equal codes, unless it exists, and then corrects one.
func addUniqueIndex(w *world) {
	w.completeMigration()
	tenant, code := w.tenant(), w.load.Name("code")
	badge := func(holder, value string) cluster.Request {
		body := cluster.Object{"holder": code + holder, "code": value}
		return cluster.Request{Tenant: tenant, Path: "/v1/badges", Body: body}
	}
	w.call(badge("a", code))
	if next := w.version; next.Tables.UniqueSince == 0 {
		w.call(badge("b", code))
		next.Tables.Newest = next.Tables.NextVersion()
		next.Tables.UniqueSince = next.Tables.Newest
		w.insistOn(next)
		w.expect(func() error {
			found := w.RunAt(w.checkout(next), "indexes check", "--json")
			isListed := strings.Contains(found.Out, code+"a") && strings.Contains(found.Out, code+"b")
			return report.Expect(found.Err != nil && isListed, "no duplicate in %s", found.Text)
		})
		w.call(badge("b", code+"-other"))
		w.mustAt(w.checkout(next), "indexes check", "--tenant", tenant)
	}
	w.expect(w.answers(badge("c", code), http.StatusConflict))
}
