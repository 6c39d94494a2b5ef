// Sends writes as a careful client does, and records their outcomes.

package load

import (
	"context"
	"slices"
	"strings"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/model"
	"onebox/operator/report"
)

// Job is a request with the row that it must create.
type Job struct {
	model.Write
	Request cluster.Request
}

// Call repeats a request with one idempotency key, until it has a final response.
func (l *Load) Call(ctx context.Context, request cluster.Request) (reply cluster.Reply) {
	if strings.HasPrefix(request.Path, "/v1/") && request.Path != balancesPath {
		request.Key = l.Name("key-")
	}
	report.Await(2*l.report.Patience, func() error {
		reply = l.cluster.SendUntil(ctx, request)
		return report.Expect(!reply.IsTemporary() || ctx.Err() != nil, "no final response")
	})
	return reply
}

// Perform sends a job, and records it.
func (l *Load) Perform(ctx context.Context, job Job) model.Outcome {
	end := l.Begin(job)
	outcome := l.outcome(ctx, l.Call(ctx, job.Request))
	end(outcome)
	return outcome
}

// Begin records jobs that the caller sends. The returned function records their outcome.
func (l *Load) Begin(jobs ...Job) func(model.Outcome) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	first := len(l.writes)
	for _, job := range jobs {
		l.writes = append(l.writes, job.Write)
	}
	return func(outcome model.Outcome) {
		l.mutex.Lock()
		defer l.mutex.Unlock()
		for i := range jobs {
			l.writes[first+i].Outcome = outcome
			l.writes[first+i].AnsweredAt = time.Now()
		}
	}
}

// Writes returns all writes so far.
func (l *Load) Writes() model.Writes {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return slices.Clone(l.writes)
}

// AcceptLoss excuses the writes from a moment on, which a command has named. Open orders may have
// lost inputs, so the model drops them. The load must stay stopped until the next audit.
func (l *Load) AcceptLoss(from time.Time) {
	l.report.Logf("writes from %v on may be lost", from.UTC())
	l.writes = l.writes.Until(from)
	l.orders = nil
	l.hasLoss, l.hadLoss = true, true
}

// outcome classifies a final response. The lack of money is the only refusal that clients expect.
func (l *Load) outcome(ctx context.Context, reply cluster.Reply) model.Outcome {
	switch {
	case reply.Status/100 == 4 && strings.Contains(reply.Body, "NotEnoughMoney"):
		return model.Refused
	case reply.IsTemporary() && ctx.Err() != nil:
		return model.Unknown
	case l.report.Check(report.RequestsAnswered, reply.Err()):
		return model.Acknowledged
	}
	return model.Unknown
}

func (l *Load) performAsUser(v visit, job Job) model.Outcome {
	job.Request.Token = l.Tokens[v.user]
	return l.Perform(v, job)
}

func newJob(row model.Row, value int64, path string, body cluster.Object) Job {
	request := cluster.Request{Tenant: row.Tenant, Path: path, Body: body}
	return Job{model.Write{Row: row, Value: value}, request}
}

func (l *Load) newRow(tenant, table string) model.Row {
	return model.Row{Tenant: tenant, Table: table, Key: l.Name(model.WritePrefix)}
}
