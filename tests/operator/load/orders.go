// Users begin workflows with random programs, and send them signals and cancels. One client at a
// time steers a run, so the order of its inputs in the log is known.

package load

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"

	"onebox/operator/cluster"
	"onebox/operator/model"
	"onebox/operator/plan"
)

type order struct {
	model.Run
	number string
	// steering guards the remaining fields.
	steering sync.Mutex
	sent     int
	// isUncertain is set if an input has an unknown outcome.
	isUncertain bool
}

// drawActions omits some actions from each plan, so that the fault of one hides no other fault.
func drawActions(random *rand.Rand) []model.Action {
	actions := []model.Action{model.Charge, model.Charge, model.Sleep, model.Confirm, model.Local}
	for _, action := range []model.Action{model.Decline, model.Remote, model.Decide, model.Fail} {
		if random.IntN(3) > 0 {
			actions = append(actions, action)
		}
	}
	return append(actions, plan.Pick(random, model.Stray, model.Clock, model.Decide, model.Confirm))
}

func (l *Load) drawOrder(v visit) *order {
	o := &order{Run: model.Run{ID: l.Name("order-"), Tenant: v.tenant, Partner: v.partner()}}
	for range 1 + v.random.IntN(5) {
		o.Actions = append(o.Actions, plan.Pick(v.random, l.actions...))
	}
	for model.Interpret(o.Actions, o.Inputs).IsWaiting || v.random.IntN(3) == 0 {
		o.Inputs = append(o.Inputs, plan.Pick(v.random, model.Approve, model.Reject))
	}
	if v.random.IntN(3) == 0 {
		o.Inputs = slices.Insert(o.Inputs, v.random.IntN(len(o.Inputs)+1), model.Cancel)
	}
	return o
}

func (l *Load) beginOrder(v visit) {
	o := l.drawOrder(v)
	reply := l.Call(v, cluster.Request{Tenant: v.tenant, Path: "/v1/orders", Token: l.Tokens[v.user],
		Body: cluster.Object{"id": o.ID, "partner": o.Partner, "actions": o.Actions}})
	var started struct{ Run string }
	if l.outcome(v, reply) != model.Acknowledged || reply.Decode(&started) != nil {
		return
	}
	o.number = started.Run
	l.steer(v, o, v.random.IntN(4))
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.orders = append(l.orders, o)
}

func (l *Load) steerOrder(v visit) {
	l.mutex.Lock()
	orders := l.orders
	l.mutex.Unlock()
	if len(orders) > 0 {
		l.steer(v, plan.Pick(v.random, orders...), 1+v.random.IntN(3))
	}
}

// steer sends up to count of the remaining inputs.
func (l *Load) steer(ctx context.Context, o *order, count int) {
	o.steering.Lock()
	defer o.steering.Unlock()
	for end := min(o.sent+count, len(o.Inputs)); o.sent < end; o.sent++ {
		body := cluster.Object{"run": o.number, "input": o.Inputs[o.sent]}
		reply := l.Call(ctx, cluster.Request{Tenant: o.Tenant, Path: "/v1/steer", Body: body})
		if l.outcome(ctx, reply) != model.Acknowledged {
			o.isUncertain = true
		}
	}
}
