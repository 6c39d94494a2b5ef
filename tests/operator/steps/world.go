// The state that steps share, and their ways to insist on a result.

package steps

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/model"
	"onebox/operator/plan"
	"onebox/operator/report"
	"onebox/operator/service"
)

// lab is a tenant outside of the model, for the steps that discard or refuse work on purpose.
const lab = "lab"

type world struct {
	*cluster.Cluster
	load    *load.Load
	builder *service.Builder
	// random belongs to the current step.
	random *rand.Rand
	// version is the active version of the TypeScript service.
	version service.Version
	// layouts counts the layouts of entries, also those that a rollback or a disaster has undone.
	layouts int
	// fault delivers the result of the fault in progress, if there is one.
	fault chan error
	// replaced has the machines that were retired last.
	replaced  []*cluster.Machine
	masterKey int
	// erased has the members with a receipt, and destroyedKeys counts all receipts of persons.
	erased        []person
	destroyedKeys int
	// endedLogins has a request with each of their tokens.
	endedLogins []cluster.Request
}

// abort is the panic that ends a plan after a violation that leaves nothing to test.
type abort struct{}

func catchAbort() {
	if cause := recover(); cause != nil && cause != (abort{}) {
		panic(cause)
	}
}

func (w *world) require(err error) {
	if !w.Report.Check(report.ProceduresWork, err) {
		panic(abort{})
	}
}

func (w *world) await(condition func() error) {
	w.require(report.Await(w.Report.Patience, condition))
}

// expect waits for the documented effect of a verb.
func (w *world) expect(effect func() error) { w.Report.Eventually(report.VerbsTakeEffect, effect) }

// must repeats a verb until it succeeds, as the manual advises for an interrupted command.
func (w *world) must(verb string, arguments ...any) cluster.Result {
	return w.mustAt(cluster.Place{}, verb, arguments...)
}

func (w *world) mustAt(place cluster.Place, verb string, arguments ...any) (result cluster.Result) {
	w.await(func() error {
		result = w.RunAt(place, verb, arguments...)
		return result.Err
	})
	return result
}

// call sends a request that must succeed.
func (w *world) call(request cluster.Request) cluster.Reply {
	reply := w.load.Call(context.Background(), request)
	w.require(reply.Err())
	return reply
}

func (w *world) post(tenant, path string, body cluster.Object) cluster.Reply {
	return w.call(cluster.Request{Tenant: tenant, Path: path, Body: body})
}

// answers returns the condition that a request receives a status.
func (w *world) answers(request cluster.Request, status int) func() error {
	return func() error {
		reply := w.Send(request)
		return report.Expect(reply.Status == status, "expected %d for %v", status, reply)
	}
}

// holds returns the condition that a row has a value. A missing row has the value 0.
func (w *world) holds(row model.Row, value int64) func() error {
	return func() error {
		state, err := w.load.State(nil, row.Tenant)
		return cmp.Or(err,
			report.Expect(state[row] == value, "%v is %d, not %d", row, state[row], value))
	}
}

// expectProblem waits until the console shows a problem of one of the kinds.
func (w *world) expectProblem(cause string, kinds ...string) {
	w.Report.Eventually(report.StuckWorkShows, func() error {
		view, err := w.View(w.Any(cluster.Node))
		return cmp.Or(err, report.Expect(view.Shows(kinds...),
			"after %s, the console shows only %+v", cause, view.Problems))
	})
}

func (w *world) view(m *cluster.Machine) (view cluster.View) {
	w.await(func() (err error) {
		view, err = w.View(cmp.Or(m, w.Any(cluster.Node)))
		return err
	})
	return view
}

func (w *world) id(m *cluster.Machine) string { return w.view(m).Node }

func (w *world) nodes() []*cluster.Machine { return w.Machines(cluster.Node) }

func (w *world) pick(roles ...cluster.Role) *cluster.Machine {
	return plan.Pick(w.random, w.Machines(roles...)...)
}

func (w *world) tenant() string { return plan.Pick(w.random, load.Tenants...) }

func (w *world) flip() bool { return w.random.IntN(2) == 0 }

// linger lets the load work for a moment. No check depends on this time.
func (w *world) linger() { time.Sleep(time.Duration(200+w.random.IntN(500)) * time.Millisecond) }

// heal waits for the end of the fault and for a healthy cluster. Like a supervisor, it starts a
// process that has exited.
func (w *world) heal() {
	w.require(w.endFault())
	isHealthy := w.Report.Check(report.ClusterHeals, report.Await(2*w.Report.Patience, func() error {
		for _, m := range w.Machines() {
			if m.IsRunning() {
				w.Report.Check(report.ProcessesStay, nil)
			} else {
				w.Report.Check(report.ProcessesStay, w.Ready(m))
				w.require(w.Start(m))
			}
		}
		return w.Healthy()
	}))
	if !isHealthy {
		panic(abort{})
	}
}

// audit leaves the load stopped until the end of the step.
func (w *world) audit() {
	w.heal()
	w.Report.Logf("audit")
	w.checkMemory()
	w.load.Audit()
}
