// Contended requests, whose history must be linearizable: transfers among three accounts of each
// tenant, or increments of one counter in a service without accounts.

package load

import (
	"context"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/model"
	"onebox/operator/report"
)

const (
	balancesPath = "/v1/balances"
	counterPath  = "/v1/counters/shared"
)

var sharedAccounts = []string{"a", "b", "c"}

// ValuesRequest returns the query for the contended values of a tenant.
func (l *Load) ValuesRequest(tenant string) cluster.Request {
	if l.cluster.Topology.HasAccounts() {
		body := cluster.Object{"accounts": sharedAccounts}
		return cluster.Request{Tenant: tenant, Path: balancesPath, Body: body}
	}
	return cluster.Request{Tenant: tenant, Path: counterPath}
}

// Prepare gives the tenants their first values, and opens the watches.
func (l *Load) Prepare() {
	for _, tenant := range Tenants {
		v := visit{Context: context.Background(), tenant: tenant}
		if l.cluster.Topology.HasAccounts() {
			l.Perform(v, l.transfer(tenant, "bank", "a", 100))
			l.histories[tenant] = model.History{Initial: model.Values{100}}
		} else {
			l.changeValues(v)
		}
		l.openWatch(tenant)
	}
}

func (l *Load) changeValues(v visit) {
	if !l.cluster.Topology.HasAccounts() {
		count := cluster.Request{Tenant: v.tenant, Path: counterPath + ":count", Body: cluster.Object{}}
		l.observe(v, count, model.Values{1})
		return
	}
	pair := v.random.Perm(len(sharedAccounts))
	amount := 1 + v.random.Int64N(40)
	operation := model.Operation{Began: time.Now()}
	operation.Change[pair[0]] = -amount
	operation.Change[pair[1]] = amount
	job := l.transfer(v.tenant, sharedAccounts[pair[0]], sharedAccounts[pair[1]], amount)
	operation.Outcome = l.performAsUser(v, job)
	l.recordOperation(v.tenant, operation)
}

func (l *Load) readValues(v visit) { l.observe(v, l.ValuesRequest(v.tenant), model.Values{}) }

// observe sends a request whose response contains the values.
func (l *Load) observe(v visit, request cluster.Request, change model.Values) *model.Values {
	operation := model.Operation{Change: change, Began: time.Now()}
	reply := l.Call(v, request)
	if operation.Outcome = l.outcome(v, reply); operation.Outcome == model.Acknowledged {
		var response struct {
			Value    int64 `json:",string"`
			Balances [3]struct {
				Balance int64 `json:",string"`
			}
		}
		l.report.Check(report.RequestsAnswered, reply.Decode(&response))
		operation.Seen = &model.Values{response.Value}
		for i, account := range response.Balances {
			operation.Seen[i] += account.Balance
		}
	}
	l.recordOperation(v.tenant, operation)
	return operation.Seen
}

func (l *Load) recordOperation(tenant string, operation model.Operation) {
	operation.Ended = time.Now()
	l.mutex.Lock()
	defer l.mutex.Unlock()
	history := l.histories[tenant]
	history.Operations = append(history.Operations, operation)
	l.histories[tenant] = history
}

// auditHistory ends the history with a read. After a named loss, that read begins a new history.
func (l *Load) auditHistory(tenant string) {
	earlier := l.histories[tenant]
	v := visit{Context: context.Background(), tenant: tenant}
	if seen := l.observe(v, l.ValuesRequest(tenant), model.Values{}); l.hasLoss && seen != nil {
		l.report.Check(report.Linearizable, earlier.IsLinearizable())
		l.histories[tenant] = model.History{Initial: *seen}
		return
	}
	l.report.Check(report.Linearizable, l.histories[tenant].IsLinearizable())
}
