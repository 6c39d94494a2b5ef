// Live queries that stay open across steps. They end with the node.

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"

	"onebox/operator/author/forms"
	"onebox/operator/cluster"
)

type liveQuery struct {
	mutex    sync.Mutex
	results  []forms.Object
	hasEnded bool
}

func (e *execution) Watch(tenant, path string) forms.LiveQuery {
	request := cluster.Request{Tenant: cmp.Or(tenant, e.tenant), Path: path}
	e.narrate("watch %s in %s", path, request.Tenant)
	q := &liveQuery{}
	go func() {
		e.Cluster.Watch(context.Background(), request, q.receive)
		q.mutex.Lock()
		defer q.mutex.Unlock()
		q.hasEnded = true
	}()
	return q
}

// receive ignores a problem. The watch must then end, or show the next right result.
func (q *liveQuery) receive(reply cluster.Reply) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	if reply.Status == http.StatusOK {
		var result forms.Object
		json.Unmarshal([]byte(reply.Body), &result)
		q.results = append(q.results, result)
	}
}

func (q *liveQuery) Results() (results []forms.Object, hasEnded bool) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	return slices.Clone(q.results), q.hasEnded
}

func (q *liveQuery) Forget() {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	q.results = q.results[max(0, len(q.results)-1):]
}
