// A staging copy starts with the settings of production. It must have the rows, and no way out.

package steps

import (
	"cmp"
	"net/http"
	"os"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/report"
)

var stagingSteps = []kind{{name: "staging", run: staging, weight: 2, overlaps: true}}

func staging(w *world) {
	begun := time.Now()
	m := w.newMachine(cluster.Copy)
	defer os.RemoveAll(m.Data())
	place := cluster.Place{Machine: m}
	source := []any{"--from", w.Desk.Archive(), "--timeline", w.Timeline}
	if w.Topology.Archive && w.flip() {
		w.must("backup", "--to", w.Desk.Archive())
	} else {
		source = []any{"--from", w.writeBackup()}
	}
	w.mustAt(place, "restore", append(source, "--data", m.Data(), "--staging")...)
	w.require(os.RemoveAll(m.Path("keys")))
	w.require(w.Start(m))
	defer m.Kill()
	w.await(func() error { return w.Ready(m) })
	w.expect(w.answers(cluster.Request{To: m, Path: cluster.AdminPath + "keys"},
		http.StatusUnauthorized))
	m.Token = w.mustAt(place, "keys create", "tester", "--role", "admin", "--at", m.Data()).Out
	w.Report.Eventually(report.Restorable, func() error {
		state, err := w.load.State(m, load.Tenants...)
		return cmp.Or(err, w.load.CheckCopy(state, begun))
	})
	w.mustAt(place, "resume", "--at", m.Data())
	for _, tenant := range load.Tenants {
		list := w.mustAt(place, "subscription list", "--tenant", tenant, "--at", m.URL(),
			"--token", m.Token).Out
		w.Report.Check(report.VerbsTakeEffect,
			report.Expect(list == "none", "the copy has subscriptions: %s", list))
		request := w.load.Plain(tenant).Request
		request.To = m
		w.expect(w.answers(request, http.StatusOK))
	}
}
