// The verbs of subscriptions. Each tenant of the load has the webhook "feed", which audits check.

package steps

import (
	"strings"

	"onebox/operator/cluster"
	"onebox/operator/model"
	"onebox/operator/report"
)

var subscriptionSteps = []kind{
	{name: "edit-subscription", run: editSubscription, weight: 2, overlaps: true,
		verbs: "subscription pause, subscription update, subscription resume"},
	{name: "redeliver", run: redeliver, weight: 2,
		verbs: "subscription create, subscription resend, subscription seek, subscription delete"},
}

func (w *world) subscribe(tenant, name, start string, options ...any) {
	event := "Counted"
	if w.Topology.HasAccounts() {
		event = w.version.TransferEvent()
	}
	w.must("subscription create", append(options, name, "--tenant", tenant, "--type", event,
		"--start", start, "--url", w.load.Receiver.URL)...)
}

func editSubscription(w *world) {
	tenant := w.tenant()
	w.must("subscription pause", "feed", "--tenant", tenant)
	w.linger()
	w.must("subscription update", "feed", "--tenant", tenant, "--new-secret",
		"--url", w.load.Receiver.URL+w.load.Name("/hook"))
	w.must("subscription resume", "feed", "--tenant", tenant)
}

// redeliver parks an event, sends it again, and then moves the subscription back before it.
func redeliver(w *world) {
	name := w.load.Name("parking")
	var start struct{ Next string }
	page := w.call(cluster.Request{Tenant: lab, Path: "/onebox/v1/events?after=now"})
	w.require(page.Decode(&start))
	w.subscribe(lab, name, start.Next, "--park-after", 1)
	job := w.load.Plain(lab)
	w.load.Receiver.IsRejecting.Store(true)
	w.call(job.Request)
	w.await(func() error {
		parked := w.must("subscription parked", name, "--tenant", lab, "--json").Out
		return report.Expect(strings.Contains(parked, `"id"`), "no event is parked: %s", parked)
	})
	w.load.Receiver.IsRejecting.Store(false)
	w.expectProblem("a parked event", "eventsParked")
	delivers := func(verb string, arguments ...any) {
		earlier := len(w.load.Receiver.Events(lab))
		w.must(verb, append(arguments, "--tenant", lab)...)
		w.expect(func() error {
			events := w.load.Receiver.Events(lab)[earlier:]
			return model.Cover(events, model.State{job.Row: job.Value}, lab, job.Table)
		})
	}
	delivers("subscription resend", name)
	delivers("subscription seek", name, start.Next)
	w.must("subscription delete", name, "--tenant", lab)
}
