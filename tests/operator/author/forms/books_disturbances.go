// Cancellations, pauses, outages, retries, and restores that lose writes. Each one notes in the
// history of an order what the judge must then allow.

package forms

import (
	"slices"
	"time"

	"onebox/operator/report"
)

const (
	outagesMax   = 3
	lostNodesMax = 2
)

func init() {
	register(books,
		form{name: "release-order", isBasic: true, request: releaseAny, weight: 3},
		form{name: "pause-work", request: togglePause, percent: 60},
		form{name: "outage", request: outage},
		form{name: "retry-order", request: retryOrders, weight: 2},
		form{name: "back-up", request: backUp, weight: 2, percent: 70},
	)
	register("back-up", form{name: "lose-node", isBasic: true, request: loseNode, weight: 3},
		form{name: "late-restore"})
	register(checkouts, form{name: "cancel-order", request: cancelOrder, weight: 5})
	register("cancel-order", form{name: "cancel-as-operator"})
}

// orderHistory has the disturbances that an order has met.
type orderHistory struct {
	isCancelled bool
	// isInterrupted is set if a call was under way during an outage, and has missed its deadline.
	isInterrupted bool
	// isOverdue is set if the wait for a shipment may have timed out.
	isOverdue bool
	// isRetriedLate is set if the client has repeated the request after the end of its retention.
	isRetriedLate bool
	// restoredFrom is the time of the first backup that lacked the end of the order, or zero.
	restoredFrom time.Time
	// followsRestore is set if onebox may take the request for the repetition of a lost one.
	followsRestore bool
	// isUndecidable is set if the lost cluster may have taken another branch than the restored one.
	// No product can then make the rows agree with the books.
	isUndecidable bool
}

// backup has the state that a restore returns to, and everything that has happened since.
type backup struct {
	time time.Time
	// saved is the number of orders in the backup, and ended has those that had ended.
	saved int
	ended []*order
	// moved has the orders that may have taken a step since.
	moved []*order
	// requests repeats the lost requests. urgent has those that must precede `resume`.
	requests, urgent []func()
	// diverted has the runs that were cancelled at a place which the backup lacks.
	diverted []*order
}

// noteMoves notes that the orders may take steps.
func (a *author) noteMoves(orders ...*order) {
	if a.backup != nil {
		a.backup.moved = append(a.backup.moved, orders...)
	}
}

// submit sends a request, which its client repeats if a restore loses it.
func (a *author) submit(o *order, send func()) {
	a.noteMoves(o)
	if a.backup != nil {
		a.backup.requests = append(a.backup.requests, send)
	}
	send()
}

func (o *order) isObstructed() bool {
	return !o.isReleased && slices.ContainsFunc(o.treatments, func(t Treatment) bool {
		return t.Obstacle == HoldsResponse || t.Obstacle == IsDown
	})
}

func releaseAny(a *author) {
	for range 1 + a.random.IntN(3) {
		if o := pick(a, a.orders, (*order).isObstructed); o != nil {
			a.release(o)
		}
	}
}

func (a *author) release(o *order) {
	if o.isObstructed() {
		o.isReleased = true
		a.noteMoves(o)
		a.platform.Release(o.name)
	}
}

// cancelOrder meets a run at an obstacle or a signal, or races with the end of that wait.
func cancelOrder(a *author) {
	s := a.survey()
	o := pick(a, a.orders, func(o *order) bool {
		return !o.isCancelled && s.run(o).State == "running"
	})
	if o == nil {
		return
	}
	if race := a.random.IntN(8); race == 0 {
		a.release(o)
	} else if race == 1 && o.awaitsShipment() {
		a.ship(o)
	}
	o.isCancelled = true
	a.report.Count("cancelled runs")
	send := func() { a.call(o.followUp("CancelOrder", "cancellation")) }
	if a.sometimes("cancel-as-operator") {
		send = func() { a.cancelAsOperator(o) }
	}
	// A repetition before `resume` meets the run at the place of the backup.
	if b := a.backup; b != nil && slices.Contains(b.moved, o) {
		b.diverted = append(b.diverted, o)
	} else if b != nil {
		b.urgent = append(b.urgent, send)
	}
	send()
}

func (a *author) cancelAsOperator(o *order) {
	rows := a.call(Exchange{Method: "ListPostings", Tenant: o.start.Tenant, Request: Object{},
		IsAudit: true})
	postings, _ := rows["postings"].([]any)
	for _, posting := range postings {
		if row := posting.(Object); row["reference"] == o.name {
			a.call(Exchange{Path: "/onebox/v1/admin/workflows", Tenant: o.start.Tenant,
				Request: Object{"action": "cancel", "run": row["run"]},
				judge: func(status int, body Object) error {
					return report.Expect(status == 200 || body["code"] == "FAILED_PRECONDITION",
						"the cancellation of %s: %d %s", o.name, status, toJSON(body))
				}})
		}
	}
}

func togglePause(a *author) {
	if a.isPaused {
		a.resumeWork()
		return
	}
	a.isPaused = true
	a.require(a.platform.Pause())
}

func (a *author) resumeWork() {
	if a.isPaused {
		a.isPaused = false
		a.noteMoves(a.orders...)
		a.require(a.platform.Resume())
	}
}

// passHours advances the clock of the model. The short times never add up to nearly a day, at which
// onebox and the processor could disagree on the age of a key. The longest outlasts an ended run.
func (a *author) passHours() {
	a.now = a.now.Add(pick(a, []time.Duration{1, 1, 1, 2, 2, 25, 25, 25, 49, 190}) * time.Hour)
}

func (o *order) hasTimeout() bool {
	return o.checkout != nil && slices.Contains(o.checkout.waits(), shipmentTimeout)
}

func (o *order) hasSent(c WaitingCall) bool { return OrderOf(c.Reference) == o.name }

func outage(a *author) {
	if a.outages == outagesMax {
		return
	}
	a.outages++
	s := a.survey()
	for _, o := range a.orders {
		if slices.ContainsFunc(s.Calls, o.hasSent) {
			o.isInterrupted = true
			a.noteMoves(o)
		}
		if o.hasTimeout() && !s.hasEnded(o) {
			o.isOverdue = true
			a.noteMoves(o)
		}
	}
	a.passHours()
	a.require(a.platform.Restart(a.now))
	a.report.Count("outages")
	a.survey()
}

// retryOrders repeats first requests with their keys. The books show whether one has acted again.
func retryOrders(a *author) {
	for range 2 {
		o := pick(a, a.orders, func(o *order) bool { return !o.isRefused })
		if o == nil {
			return
		}
		isLate := a.now.Sub(o.begunAt) >= keyRetention
		o.isRetriedLate = o.isRetriedLate || isLate
		// A run exists at least for its retention.
		mayRefuse := isLate && (o.checkout == nil || a.now.Sub(o.begunAt) >= runRetention)
		x := o.start
		x.judge = func(status int, body Object) error {
			return report.Expect(status == 200 || status == 409 && mayRefuse,
				"the retry of %v after %v: %d %s", x, a.now.Sub(o.begunAt), status, toJSON(body))
		}
		a.call(x)
	}
}

func backUp(a *author) {
	if a.backup != nil || a.lostNodes == lostNodesMax {
		return
	}
	s := a.survey()
	a.require(a.platform.Backup())
	a.backup = &backup{time: a.now, saved: len(a.orders)}
	for _, o := range a.orders {
		if s.hasEnded(o) {
			a.backup.ended = append(a.backup.ended, o)
		} else if a.isPaused {
			// The survey of a paused node does not wait for the calls that have begun.
			a.noteMoves(o)
		}
	}
}

// loseNode restores the backup. Clients repeat their lost requests, before or after `resume`. The
// restored cluster then catches up with the lost one, because no obstacle returns.
func loseNode(a *author) {
	b := a.backup
	if b == nil {
		return
	}
	a.survey()
	if !a.oneIn(3) && a.has("late-restore") {
		a.passHours()
	}
	a.backup = nil
	a.lostNodes++
	for number, o := range a.orders {
		if !slices.Contains(b.ended, o) {
			o.noteRestore(b, a.now)
		}
		if number >= b.saved {
			// The restored cluster cannot know the age of a key whose cause it has lost.
			a.platform.RetainKeys(o.name)
		}
	}
	a.require(a.platform.RestorePaused(a.now))
	a.report.Count("restores")
	a.isPaused = true
	for _, send := range b.urgent {
		send()
	}
	if a.oneIn(2) {
		a.resumeWork()
	}
	for _, send := range b.requests {
		send()
	}
	a.resumeWork()
	a.survey()
}

// noteRestore finds the runs that a deadline may end in only one of the two clusters. For example:
//
//	lost:     backup, shipment, second charge, loss
//	restored: resume an hour later, timeout of the shipment, refund of the first charge
func (o *order) noteRestore(b *backup, now time.Time) {
	if o.restoredFrom.IsZero() {
		o.restoredFrom = b.time
	}
	o.isOverdue = o.isOverdue || o.hasTimeout() && now.After(b.time)
	hasDeadline := o.checkout != nil && now.After(b.time) && (o.isOverdue || o.isInterrupted)
	if hasDeadline && slices.Contains(b.moved, o) || slices.Contains(b.diverted, o) {
		o.isUndecidable = true
	}
}
