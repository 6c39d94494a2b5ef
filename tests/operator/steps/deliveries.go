// The verbs that hold back or discard timers and messages.

package steps

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/plan"
	"onebox/operator/report"
)

var deliverySteps = []kind{
	{name: "pause", run: pause, weight: 2, verbs: "pause, resume", overlaps: true},
	{name: "cancel-timer", run: cancelTimer, weight: 2, needs: isTypeScript, verbs: "timers cancel"},
	{name: "discard-message", run: discardMessage, weight: 3, needs: hasAccounts,
		verbs: "messages skip, messages return"},
}

type outbox struct {
	To, Error          string
	Delivered, Waiting int
}

func pause(w *world) {
	w.must("pause")
	w.expectProblem("a pause", "paused")
	w.linger()
	w.must("resume")
}

// cancelTimer relies on the order of timers: after a later one, the cancelled one cannot fire.
func cancelTimer(w *world) {
	w.must("pause")
	cancelled := w.load.Deferred(lab, load.ByTimer, "")
	w.call(cancelled.Request)
	w.await(func() error {
		timers, err := w.load.Timers(lab)
		for _, timer := range timers {
			if bytes.Contains(timer.Data, []byte(cancelled.Key)) {
				return w.Run("timers cancel", timer.ID, "--tenant", lab).Err
			}
		}
		return cmp.Or(err, fmt.Errorf("the timer of %v is not listed", cancelled.Row))
	})
	w.must("resume")
	later := w.load.Deferred(lab, load.ByTimer, "")
	w.call(later.Request)
	w.expect(w.holds(later.Row, 1))
	w.expect(w.holds(cancelled.Row, 0))
}

// discardMessage sends money to a tenant that does not exist.
func discardMessage(w *world) {
	missing := w.load.Name("missing")
	w.call(w.load.Send(lab, missing).Request)
	find := func() outbox {
		for _, box := range w.outboxes(lab) {
			if strings.HasSuffix(box.To, missing) {
				return box
			}
		}
		return outbox{}
	}
	w.await(func() error { return report.Expect(find().Error != "", "the outbox has no error") })
	w.expectProblem("a message to a missing tenant", "outboxStuck")
	box := find()
	verb := plan.Pick(w.random, "messages skip", "messages return")
	w.must(verb, box.To, box.Delivered+box.Waiting, "--tenant", lab)
	w.expect(func() error { return report.Expect(find().Waiting == 0, "%s left %+v", verb, box) })
}

func (w *world) outboxes(tenant string) []outbox {
	var list struct{ Outboxes []outbox }
	w.require(w.call(cluster.Request{Tenant: tenant, Path: "/onebox/v1/messages"}).Decode(&list))
	return list.Outboxes
}
