// Repairs from a file and from a function. Each runs twice, and must take effect once.

package steps

import (
	"fmt"
	"os"
	"strings"

	"onebox/operator/load"
	"onebox/operator/report"
)

var repairSteps = []kind{
	{name: "repair", run: repair, weight: 3, verbs: "repair", overlaps: true},
}

func repair(w *world) {
	tenant := w.tenant()
	name := w.load.Name("repair") + ".json"
	job, event := w.load.Plain(tenant), "Transferred"
	// The load keeps changing the accounts of a transfer, but no counter.
	flags := []any{"--allow-other-values"}
	if w.Topology.HasPayments() {
		job, event, flags = w.load.Count(tenant), "Counted", nil
	}
	text := fmt.Sprintf(`{"type": %q, "data": %s}`, event, requestJSON(job))
	if w.Topology.IsTypeScript() && w.flip() {
		name += ".ts"
		text = fmt.Sprintf(`export default (tx) => tx.record("shop.v1.Counted", %s);`, requestJSON(job))
	}
	w.require(os.WriteFile(w.Desk.Path(name), []byte(text), 0o644))
	arguments := append(flags, name, "--reason", "reason of "+name)
	preview := w.must("repair", append(arguments, "--tenant", tenant, "--dry-run")...).Out
	w.Report.Check(report.VerbsTakeEffect, report.Expect(
		strings.Contains(preview, "+ "+job.Table), "the preview lacks the row: %s", preview))
	w.expect(w.holds(job.Row, 0))
	w.writeTwice([]load.Job{job}, "repair", append(arguments, "--yes")...)
	list := w.must("repair", "--list", "--tenant", tenant).Out
	isListed := strings.Count(list, "reason of "+name) == 1 && strings.Contains(list, "operator")
	w.Report.Check(report.VerbsTakeEffect,
		report.Expect(isListed, "the list must have %s once, with its caller: %s", name, list))
}
