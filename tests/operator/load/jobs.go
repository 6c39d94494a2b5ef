// The writes that the services offer.

package load

import (
	"cmp"
	"context"
	"slices"

	"onebox/operator/cluster"
	"onebox/operator/model"
	"onebox/operator/plan"
)

// Carrier is a mechanism that performs work after a response.
type Carrier string

// The carriers. Only the TypeScript service has the last two.
const (
	ByResult   Carrier = "result"
	ByWorkflow Carrier = "workflow"
	ByTimer    Carrier = "timer"
	ByMessage  Carrier = "message"
)

// Carriers lists all carriers.
var Carriers = []Carrier{ByResult, ByWorkflow, ByTimer, ByMessage}

// Plain returns the simplest write of the service. It is never refused, and records one event.
func (l *Load) Plain(tenant string) Job {
	if l.cluster.Topology.HasAccounts() {
		return l.transfer(tenant, "bank", "savings", 7)
	}
	return l.Count(tenant)
}

// Count returns a write that creates a counter.
func (l *Load) Count(tenant string) Job {
	row := l.newRow(tenant, model.Counters)
	return newJob(row, 1, "/v1/counters/"+row.Key+":count", cluster.Object{})
}

// Send returns a transfer to another tenant.
func (l *Load) Send(tenant, partner string) Job {
	row := l.newRow(tenant, model.Sent)
	job := newJob(row, 11, "/v1/transfers:send", cluster.Object{
		"id": row.Key, "from": "bank", "tenant": partner, "to": model.Inbox, "amount": 11})
	job.From, job.To = "bank", partner
	return job
}

// Deferred returns a write that takes effect through a carrier. The suffix ends the row's key.
func (l *Load) Deferred(tenant string, carrier Carrier, suffix string) (job Job) {
	row := l.newRow(tenant, model.Counters)
	row.Key += "-" + string(carrier) + suffix
	switch carrier {
	case ByResult:
		row.Table = model.Payments
		job = newJob(row, 5, "/v1/payments", cluster.Object{"card": row.Key, "amount": 5})
	case ByWorkflow:
		job = newJob(row, 3, "/v1/tallies", cluster.Object{"account": row.Key, "byCalls": true})
	case ByTimer:
		job = newJob(row, 1, "/v1/later", cluster.Object{"name": row.Key, "delayMs": 800})
	case ByMessage:
		row.Tenant = Tenants[(slices.Index(Tenants, tenant)+1)%len(Tenants)]
		job = newJob(row, 1, "/v1/later", cluster.Object{"name": row.Key, "tenant": row.Tenant})
		job.Request.Tenant = tenant
	}
	job.IsDeferred = true
	return job
}

// OpenAccounts prepares a new tenant of the ledger. The other services need no preparation.
func (l *Load) OpenAccounts(tenant string) (err error) {
	if l.cluster.Topology.Service != plan.Ledger {
		return nil
	}
	post := func(path string, body cluster.Object) {
		request := cluster.Request{Tenant: tenant, Path: path, Body: body}
		err = cmp.Or(err, l.Call(context.Background(), request).Err())
	}
	var accounts []cluster.Object
	for _, id := range append([]string{"bank", "savings", model.Inbox}, sharedAccounts...) {
		accounts = append(accounts,
			cluster.Object{"id": id, "currency": "EUR", "mayBeNegative": id == "bank"})
	}
	post("/v1/accounts", cluster.Object{"accounts": accounts})
	for _, other := range Tenants {
		post("/v1/credit-limits", cluster.Object{"tenant": other, "currency": "EUR", "limit": 1e9})
	}
	return err
}

func (l *Load) transfer(tenant, from, to string, amount int64) Job {
	row := l.newRow(tenant, model.Transfers)
	job := newJob(row, amount, "/v1/transfers",
		cluster.Object{"id": row.Key, "from": from, "to": to, "amount": amount})
	job.From, job.To = from, to
	return job
}

func (l *Load) deposit(v visit) { l.performAsUser(v, l.Plain(v.tenant)) }

func (l *Load) sendMoney(v visit) { l.performAsUser(v, l.Send(v.tenant, v.partner())) }

func (l *Load) deferWork(v visit) {
	carriers := Carriers
	if !l.cluster.Topology.IsTypeScript() {
		carriers = []Carrier{ByResult, ByWorkflow}
	}
	l.performAsUser(v, l.Deferred(v.tenant, plan.Pick(v.random, carriers...), ""))
}
