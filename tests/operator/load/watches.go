// Live queries that stay open across the steps, and reconnect like those of a browser.

package load

import (
	"context"
	"sync/atomic"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/plan"
	"onebox/operator/report"
)

// Watch is an open live query.
type Watch struct {
	Close context.CancelFunc

	cluster *cluster.Cluster
	request cluster.Request
	last    atomic.Pointer[cluster.Reply]
}

// Watch opens a live query, and passes each of its messages to a function.
func (l *Load) Watch(request cluster.Request, inspect func(cluster.Reply)) *Watch {
	ctx, cancel := context.WithCancel(context.Background())
	w := &Watch{Close: cancel, cluster: l.cluster, request: request}
	w.last.Store(&cluster.Reply{})
	go func() {
		for ; ctx.Err() == nil; time.Sleep(300 * time.Millisecond) {
			l.cluster.Watch(ctx, request, func(reply cluster.Reply) {
				w.last.Store(&reply)
				inspect(reply)
			})
		}
	}()
	return w
}

// IsCurrent returns an error unless the last message equals the response to a plain request.
func (w *Watch) IsCurrent() error {
	plain := w.cluster.Send(w.request)
	last := *w.last.Load()
	isRefused := plain.Status/100 == 4
	isEqual := plain.Status == last.Status && (isRefused || plain.Body == last.Body)
	return report.Expect(isEqual && plain.Status != 0, "%.250v, but %.250v", plain, last)
}

func (l *Load) openWatch(tenant string) {
	request := l.ValuesRequest(tenant)
	inspect := func(cluster.Reply) {}
	switch l.cluster.Topology.Service {
	case plan.TypeScript:
		request = l.NotesRequest(tenant, Users[0])
		inspect = func(reply cluster.Reply) { l.checkNotes(reply, tenant, Users[0]) }
	case plan.Ledger:
		request = cluster.Request{Tenant: tenant, Path: "/v1/accounts/a/transfers?pageSize=1000"}
	}
	l.watches = append(l.watches, l.Watch(request, inspect))
}
