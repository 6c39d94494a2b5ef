// The verbs that end and repair runs, in both languages.

package steps

import (
	"cmp"

	"onebox/operator/cluster"
	"onebox/operator/model"
	"onebox/operator/plan"
	"onebox/operator/report"
)

var workflowSteps = []kind{
	{name: "cancel-run", run: cancelRun, weight: 2, needs: hasPayments, verbs: "workflows cancel"},
	{name: "repair-run", run: repairRun, weight: 4, needs: hasPayments,
		verbs: "workflows retry, workflows skip, workflows abandon"},
}

// cancelRun approves a payout after its cancel. A pause makes both inputs wait together.
func cancelRun(w *world) {
	run := w.beginRun(lab, "/v1/payouts", cluster.Object{"account": "open"})
	if w.flip() {
		w.must("pause")
	}
	w.must("workflows cancel", run, "--tenant", lab)
	paid := w.counter("paid-out")
	w.post(lab, "/v1/payouts/"+run+":approve", cluster.Object{})
	w.must("resume")
	w.Report.Eventually(report.CancelHolds, w.reaches(lab, run, "failed"))
	w.linger()
	w.Report.Check(report.CancelHolds,
		report.Expect(w.counter("paid-out") == paid, "the cancelled payout %s was paid", run))
}

// repairRun lets a compensation fail. Only a retry executes the compensation afterwards.
func repairRun(w *world) {
	account := w.load.Name("account")
	released := w.counter("released")
	run := w.beginRun(lab, "/v1/payouts", cluster.Object{"account": account})
	w.post(lab, "/v1/freezes", cluster.Object{"account": account, "isFrozen": true})
	w.must("workflows cancel", run, "--tenant", lab)
	w.await(w.reaches(lab, run, "parked"))
	w.expectProblem("a failed compensation", "workflowParked")
	w.post(lab, "/v1/freezes", cluster.Object{"account": account})
	remedy := plan.Pick(w.random, "retry", "skip", "abandon")
	w.must("workflows "+remedy, run, "--tenant", lab)
	if remedy == "retry" {
		released++
	}
	w.expect(w.reaches(lab, run, "failed"))
	w.expect(w.holds(model.Row{Tenant: lab, Table: model.Counters, Key: "released"}, released))
}

func (w *world) beginRun(tenant, path string, body cluster.Object) string {
	var started struct{ Run string }
	w.require(w.post(tenant, path, body).Decode(&started))
	return started.Run
}

// reaches returns the condition that a run has a state.
func (w *world) reaches(tenant, run, state string) func() error {
	return func() error {
		status, err := w.load.Status(tenant, run)
		return cmp.Or(err, report.Expect(status.State == state,
			"run %s of %s is %s (%s), not %s", run, tenant, status.State, status.Problem, state))
	}
}

// counter reads a counter of the tenant lab.
func (w *world) counter(name string) int64 {
	return w.labState()[model.Row{Tenant: lab, Table: model.Counters, Key: name}]
}

func (w *world) labState() (state model.State) {
	w.await(func() (err error) {
		state, err = w.load.State(nil, lab)
		return err
	})
	return state
}
