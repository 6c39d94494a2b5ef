// The audit: all checks that need a cluster at rest.

package load

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/model"
	"onebox/operator/report"
)

// Audit stops the clients, waits for the end of their work, and compares everything with the
// model. The load stays stopped.
func (l *Load) Audit() {
	l.Stop()
	runs := l.endOrders()
	writes := l.Writes()
	var state model.State
	l.report.Eventually(report.WorkEnds, func() (err error) {
		state, err = l.State(nil, Tenants...)
		return cmp.Or(err, writes.AreComplete(state))
	})
	if state == nil {
		return
	}
	l.report.Check(report.WritesSurvive, writes.Survive(state))
	if l.cluster.Topology.HasAccounts() {
		l.report.Check(report.BooksBalance, writes.Balance(state))
	}
	if l.cluster.Topology.HasPayments() {
		l.auditRuns(runs, state)
	}
	for _, tenant := range Tenants {
		l.auditHistory(tenant)
		l.auditEvents(tenant, state)
	}
	l.hasLoss = false
	for _, watch := range l.watches {
		l.report.Eventually(report.WatchesFollow, watch.IsCurrent)
	}
	for _, m := range l.cluster.Machines(cluster.Node, cluster.Site, cluster.Mirror) {
		l.report.Eventually(report.CopiesAgree, func() error {
			err := l.agrees(m)
			return report.Expect(err == nil, "%s: %v", m.Name, err)
		})
	}
}

// CheckCopy rejects a copy that is not one moment, or lacks a write from before its beginning.
func (l *Load) CheckCopy(state model.State, begun time.Time) error {
	writes := l.Writes().Until(begun)
	return cmp.Or(writes.Survive(state), writes.Balance(state))
}

// Queries returns requests whose responses depend only on the rows and on the version.
func (l *Load) Queries() (requests []cluster.Request) {
	for _, tenant := range Tenants {
		requests = append(requests, l.ValuesRequest(tenant))
		if l.cluster.Topology.IsTypeScript() {
			requests = append(requests, cluster.Request{Tenant: tenant, Path: "/v1/version"},
				l.NotesRequest(tenant, Users[0]), l.NotesRequest(tenant, ""))
		}
	}
	return requests
}

// Events reads all events of a tenant at one machine.
func (l *Load) Events(m *cluster.Machine, tenant string) (events []model.Event, err error) {
	const path = "/onebox/v1/events?limit=1000"
	for request := (cluster.Request{To: m, Tenant: tenant, Path: path}); ; {
		var page struct {
			Events  []model.Event
			Next    string
			IsAtEnd bool
		}
		reply := l.cluster.Send(request)
		if l.LacksOldEvents && strings.Contains(reply.Body, `"OUT_OF_RANGE"`) {
			return events, nil
		}
		err := reply.Decode(&page)
		if events = append(events, page.Events...); err != nil || page.IsAtEnd {
			return events, err
		}
		next := path + "&after=" + page.Next
		if next == request.Path {
			return nil, fmt.Errorf("the events do not end: %v", reply)
		}
		request.Path = next
	}
}

func (l *Load) auditEvents(tenant string, state model.State) {
	table := l.Plain(tenant).Table
	m := l.cluster.Any(cluster.Node, cluster.Gateway)
	l.report.Eventually(report.EventsComplete, func() error {
		events, err := l.Events(m, tenant)
		if err == nil && !l.LacksOldEvents {
			err = model.Cover(events, state, tenant, table)
		}
		return cmp.Or(err, model.HaveNoGaps(events))
	})
	l.report.Eventually(report.EventsDelivered, func() error {
		return model.Cover(l.Receiver.Events(tenant), state, tenant, table)
	})
	// After a loss, new events take the numbers of the lost ones.
	if !l.hadLoss {
		l.report.Check(report.EventsDelivered, model.AreOrdered(l.Receiver.Events(tenant)))
	}
}

func (l *Load) agrees(m *cluster.Machine) error {
	if m.Role == cluster.Site {
		return l.siteAgrees(m)
	}
	state, err := l.State(nil, Tenants...)
	if err != nil {
		return err
	}
	var copied model.State
	if m.Role == cluster.Mirror {
		copied, err = l.StateOfFile(m.Database(), "tenant")
	} else {
		copied, err = l.State(m, Tenants...)
	}
	return cmp.Or(err, state.Equals(copied))
}

// siteAgrees compares the responses of queries, because a second site serves no SQL.
func (l *Load) siteAgrees(site *cluster.Machine) error {
	for _, request := range l.Queries() {
		primary := l.cluster.Send(request)
		request.To, request.IsStale = site, true
		if copied := l.cluster.Send(request); primary.IsTemporary() || copied.Body != primary.Body {
			return fmt.Errorf("%v, but %v", primary, copied)
		}
	}
	return nil
}
