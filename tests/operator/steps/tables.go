// Pushes that fill or drop tables, and an added unique index. Each step wipes its dropped tables,
// because they prevent moves and compactions.

package steps

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"onebox/operator/author/losses"
	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/plan"
	"onebox/operator/report"
	"onebox/operator/service"
)

var tableSteps = []kind{
	{name: "add-table", run: addTable, weight: 2, needs: isTypeScript, verbs: "migrate finish"},
	{name: "change-key", run: changeKey, weight: 2, needs: isTypeScript},
	{name: "split-table", run: splitTable, weight: 2, needs: isTypeScript},
	{name: "correct-apply", run: correctApply, weight: 2, needs: isTypeScript},
	{name: "drop-table", run: dropTable, weight: 2, needs: isTypeScript},
	{name: "add-unique-index", run: addUniqueIndex, weight: 2, needs: isTypeScript, verbs: "indexes check"},
}

// addTable replaces the entries, if they exist.
func addTable(w *world) { w.replayEntries(service.Layout{Surplus: 1}) }

// replayEntries converts the transfers instead if a command has given up their events.
func (w *world) replayEntries(layout service.Layout) {
	layout.Source = ""
	if w.load.LacksOldEvents {
		layout.Source = "transfers"
	}
	w.changeEntries(layout)
}

// singleLayout creates a single table of entries if necessary. It returns a conversion of them.
func (w *world) singleLayout() service.Layout {
	if len(w.version.Entries.Names()) != 1 {
		addTable(w)
	}
	layout := w.version.Entries
	layout.Source = "entries"
	return layout
}

func changeKey(w *world) {
	layout := w.singleLayout()
	layout.ByPayee = !layout.ByPayee
	w.changeEntries(layout)
}

func splitTable(w *world) {
	layout := w.singleLayout()
	layout.IsSplit = true
	w.changeEntries(layout)
}

func correctApply(w *world) {
	layout := w.singleLayout()
	layout.Surplus = 0
	w.replayEntries(layout)
}

func dropTable(w *world) {
	if len(w.version.Entries.Names()) == 0 {
		addTable(w)
	}
	w.changeEntries(service.Layout{IsDropped: true})
}

// changeEntries pushes a layout. It often takes the way back, if there is one, and pushes again.
func (w *world) changeEntries(layout service.Layout) {
	w.layouts++
	layout.Number = w.layouts
	w.pushEntries(layout)
	if w.flip() {
		rollback(w)
		w.expectEntries(w.version.Entries)
		w.pushEntries(layout)
	}
}

func (w *world) pushEntries(layout service.Layout) {
	old, next := w.version.Entries, w.version
	next.Entries = layout
	push := &losingPush{world: w, place: w.checkout(next), tables: old.Names()}
	w.disturbPush(push)
	push.insist()
	w.version = next
	w.expectVersion(next, load.Tenants...)
	w.await(w.wipeDroppedTables)
	for _, name := range old.Names() {
		if !slices.Contains(layout.Names(), name) {
			w.require(report.Expect(slices.Contains(push.accepted, name),
				"the push has dropped %s, and no refusal has named it", name))
			w.expect(w.answers(sqlRequest(lab, "select * from "+name), http.StatusBadRequest))
		}
	}
	w.expectEntries(layout)
}

// losingPush may lose some tables, or their fields.
type losingPush struct {
	world  *world
	place  cluster.Place
	tables []string
	// accepted has the names of the losses that refusals have listed.
	accepted []string
}

// run pushes without a flag. If the refusal lists only intended losses, it pushes with its flag.
func (p *losingPush) run() error {
	result := p.world.RunAt(p.place, "push")
	refusal := losses.Read(result.Text)
	if result.Err == nil || len(refusal.Losses) == 0 {
		return result.Err
	}
	for _, loss := range refusal.Losses {
		if table, _, _ := strings.Cut(loss.Name, "."); !slices.Contains(p.tables, table) {
			return result.Err
		}
		p.accepted = append(p.accepted, loss.Name)
	}
	return p.world.RunAt(p.place, "push", refusal.Flag).Err
}

// insist heals the cluster, and then lets open runs end, if the push needs that.
func (p *losingPush) insist() {
	if p.run() == nil {
		return
	}
	if p.world.heal(); p.run() != nil {
		p.world.audit()
		p.world.await(p.run)
	}
}

// disturbPush moves a tenant, restores a backup, or begins a fault during a push, which may fail.
func (w *world) disturbPush(push *losingPush) {
	w.heal()
	var command sync.WaitGroup
	defer command.Wait()
	command.Go(func() {
		if push.run() == nil {
			w.wipeDroppedTables()
		}
	})
	w.linger()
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

// wipeDroppedTables returns an error while the cluster has their rows.
func (w *world) wipeDroppedTables() error {
	finished := w.Run("migrate finish", "--wipe-after", "1s")
	status := w.Run("migrate status")
	hasRows := strings.Contains(status.Out, "export --dropped") ||
		strings.Contains(status.Out, "being deleted")
	return cmp.Or(finished.Err, status.Err, report.Expect(!hasRows, "the old rows stay"))
}

func sqlRequest(tenant, query string) cluster.Request {
	body := cluster.Object{"query": query}
	return cluster.Request{Tenant: tenant, Path: cluster.AdminPath + "sql", Body: body}
}

// expectEntries compares the entries with the transfers, which the audit compares with the model.
func (w *world) expectEntries(layout service.Layout) {
	names := layout.Names()
	for i, name := range names {
		amount := "0"
		if i == len(names)-1 {
			amount = fmt.Sprint("amount + ", layout.Surplus)
		}
		query := fmt.Sprintf(`select id from (select id, amount as value from %s
			union all select id, %s from transfers) group by id, value having count(*) != 2 limit 5`,
			name, amount)
		for _, tenant := range load.Tenants {
			var wrong struct{ Rows [][]string }
			w.await(func() error { return w.Send(sqlRequest(tenant, query)).Decode(&wrong) })
			w.Report.Check(report.TablesFollowEvents, report.Expect(len(wrong.Rows) == 0,
				"%s of %s differs from the transfers %v", name, tenant, wrong.Rows))
		}
	}
}

// addUniqueIndex adds the index over two equal codes, unless it exists, and then corrects one.
func addUniqueIndex(w *world) {
	tenant, code := w.tenant(), w.load.Name("code")
	badge := func(holder, value string) cluster.Request {
		body := cluster.Object{"holder": code + holder, "code": value}
		return cluster.Request{Tenant: tenant, Path: "/v1/badges", Body: body}
	}
	w.call(badge("a", code))
	if next := w.version; !next.HasUniqueCodes {
		w.call(badge("b", code))
		next.HasUniqueCodes = true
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
