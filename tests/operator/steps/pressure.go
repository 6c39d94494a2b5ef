// Surges and costly code, in the tenant lab. The other tenants keep their ordinary load.

package steps

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/plan"
	"onebox/operator/report"
)

const (
	surgeCallers  = 400
	surgeDuration = time.Second
	// A busy machine can cause an election, too, but hardly in each of so many rounds.
	pressureRounds = 4
)

var pressureSteps = []kind{
	{name: "surge", run: surge, weight: 2},
	{name: "costly-code", run: costlyCode, weight: 3, needs: isTypeScript},
}

// surge has many callers that give up early.
func surge(w *world) {
	request := w.load.Plain(lab).Request
	switch w.Topology.Service {
	case plan.TypeScript:
		request.Path, request.Body = "/v1/work", cluster.Object{"kind": "loop", "size": 100_000}
	case plan.Ledger:
		batch := slices.Repeat([]cluster.Object{request.Body}, 200)
		request.Path, request.Body = "/v1/transfers:batch", cluster.Object{"transfers": batch}
	}
	w.keepsLeaders("a surge", func() {
		ctx, cancel := context.WithTimeout(context.Background(), surgeDuration)
		defer cancel()
		var callers sync.WaitGroup
		callers.Add(surgeCallers)
		for range surgeCallers {
			go func() {
				defer callers.Done()
				for ; ctx.Err() == nil; time.Sleep(surgeDuration / 5) {
					w.SendUntil(ctx, request)
				}
			}()
		}
		callers.Wait()
	})
}

// costlyCode sends one request beyond the limits, or makes many timers within them due at once.
func costlyCode(w *world) {
	work := plan.Pick(w.random,
		cluster.Object{"kind": "loop", "size": 1_000_000, "timers": 80},
		cluster.Object{"kind": "match", "size": 40},
		cluster.Object{"kind": "search", "size": 200_000})
	w.keepsLeaders(fmt.Sprint("the work ", work), func() {
		work["size"] = work["size"].(int) + 1
		reply := w.Send(cluster.Request{Tenant: lab, Path: "/v1/work", Body: work})
		w.Report.Check(report.RequestsAnswered,
			report.Expect(reply.Status != http.StatusInternalServerError, "%v: %v", work, reply))
		last := w.load.Deferred(lab, load.ByTimer, "")
		w.call(last.Request)
		w.Report.Eventually(report.WorkEnds, w.holds(last.Row, 1))
	})
}

func (w *world) keepsLeaders(cause string, press func()) {
	partition := w.partitionOf(lab)
	for range pressureRounds {
		term := w.view(nil).Partitions[partition].Term
		press()
		w.call(w.load.Plain(lab).Request)
		w.heal()
		if w.view(nil).Partitions[partition].Term == term {
			w.Report.Check(report.LeadersStay, nil)
			return
		}
	}
	w.Report.Check(report.LeadersStay,
		fmt.Errorf("%s caused an election in each of %d rounds", cause, pressureRounds))
}
