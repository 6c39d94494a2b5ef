// The part that judges payments by the books of their provider. This file has the orders, and the
// steps that begin them. The model predicts no id and no outcome: it only notes which disturbances
// each order has met.

package forms

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"onebox/operator/report"
)

const (
	books = "books"
	// keyRetention is the time for which onebox stores a response, and the processor a key.
	keyRetention = 24 * time.Hour
	// memoLengthMax is a rule in the request of a credit.
	memoLengthMax = 20
)

// BookTenants are the tenants in which orders begin.
var BookTenants = []string{"default", "branch"}

func init() {
	register("", form{name: books, percent: 12, soloSteps: 70, draw: drawBookCode, write: writeBooks,
		audit:   auditBooks,
		prepare: func(a *author) { a.require(a.platform.AddTenant(BookTenants[1])) }})
	register(books,
		form{name: "pay-in-feature", request: payInFeature, weight: 3},
		form{name: "pay-by-message", request: payByMessage},
		form{name: "pay-by-timer", request: payByTimer, weight: 2},
		form{name: "transfer", request: transfer, weight: 2},
		form{name: "id-in-charge", percent: 60},
		form{name: "random-in-charge", percent: 40},
		form{name: "broad-refusals", percent: 30},
		form{name: "paid-is-zero", percent: 50},
		form{name: Declines},
		form{name: StaysPending, percent: 50},
		form{name: HoldsResponse, isBasic: true},
		form{name: IsDown},
		form{name: DelaysResponse},
		form{name: DropsResponse},
	)
	register("pay-by-timer", form{name: "repeating-bill"})
	register("transfer", form{name: "refused-credit", percent: 50})
}

// Processor is the payment provider that keeps books, and the operator's view of the service.
type Processor interface {
	// Treat applies to all later calls for a payment.
	Treat(reference string, t Treatment)
	// Release ends the obstacles of all payments of an order.
	Release(order string)
	// RetainKeys exempts the keys of an order from their expiry.
	RetainKeys(order string)
	// Survey waits until no work can continue without a further step. If there is a judge, it
	// returns its verdict.
	Survey(judge func(Survey) error) (Survey, error)
}

// Treatment is the behaviour of the processor for one payment. The zero value executes at once.
type Treatment struct {
	// Outcome applies to the charge.
	Outcome string
	// Obstacle applies to the charge, or else to the refund.
	Obstacle        string
	ObstructsRefund bool
}

// The outcomes and the obstacles. Each one is also a form.
const (
	// Declines responds with 402.
	Declines = "declined-charge"
	// StaysPending collects no money, and responds with a status that the schema lacks.
	StaysPending = "pending-charge"

	// HoldsResponse executes the call, and responds after the release.
	HoldsResponse = "held-response"
	// IsDown executes nothing before the release.
	IsDown = "processor-down"
	// DelaysResponse executes the call, and responds a moment later.
	DelaysResponse = "slow-response"
	// DropsResponse executes the call, and closes the connection of its first attempt.
	DropsResponse = "dropped-response"
)

// order is one request of a client that intends payments. Payment 1 of o7 has the reference o7/1.
type order struct {
	name  string
	cents int
	start Exchange
	// checkout is nil unless the order is a run, and bill unless it is a timer.
	checkout *checkout
	bill     *bill
	// treatments has one item for each payment. A bill has one, for its first payment.
	treatments []Treatment
	// hasNonce is set if a repeated charge has another body.
	hasNonce bool
	// isUncreditable is set for a transfer whose receiver refuses it.
	isUncreditable bool

	begunAt time.Time
	// isRefused is set if onebox has refused the request.
	isRefused  bool
	isReleased bool
	shipments  int
	orderHistory
}

// bill is a timer. It fires once if every is zero.
type bill struct {
	first     time.Time
	every     time.Duration
	catchesUp bool
}

// bookData is the model of the part.
type bookData struct {
	orders   []*order
	isPaused bool
	// backup is nil unless a restore will lose the current writes.
	backup             *backup
	outages, lostNodes int
}

func (o *order) isTransfer() bool { return o.start.Method == "Transfer" }

func (o *order) reference(payment int) string { return fmt.Sprint(o.name, "/", payment) }

// payments returns the number of payments that are due.
func (o *order) payments(now time.Time) int {
	switch b := o.bill; {
	case b == nil:
		return len(o.treatments)
	case now.Before(b.first):
		return 0
	case b.every == 0:
		return 1
	default:
		return 1 + int(now.Sub(b.first)/b.every)
	}
}

// newOrder counts the idempotency keys of each tenant, so that the tenants use the same ones.
func (a *author) newOrder(method string, payments int) *order {
	tenant := pick(a, BookTenants)
	number := len(slices.DeleteFunc(slices.Clone(a.orders), func(o *order) bool {
		return o.start.Tenant != tenant
	}))
	o := &order{name: fmt.Sprint("o", len(a.orders)+1), cents: 100 + a.random.IntN(9900),
		begunAt: a.now, treatments: make([]Treatment, payments)}
	o.start = Exchange{Method: method, Tenant: tenant, Key: fmt.Sprint("order-", number),
		Request: Object{"order": o.name, "cents": o.cents}}
	o.followsRestore = a.lostNodes > 0
	a.orders = append(a.orders, o)
	return o
}

// drawForm returns one of the forms, or else the empty text if the plan lacks the drawn one.
func (a *author) drawForm(names ...string) string {
	name := pick(a, names)
	return when(name != "" && a.has(name), name)
}

func (a *author) drawNonce() string {
	return a.drawForm("", "", "", "id-in-charge", "random-in-charge")
}

func (a *author) drawTreatments(o *order) {
	for payment := range o.treatments {
		t := Treatment{
			Outcome: when(a.oneIn(5), a.drawForm(Declines, Declines, StaysPending)),
			Obstacle: a.drawForm("", "", "", HoldsResponse, HoldsResponse, HoldsResponse, IsDown,
				DelaysResponse, DropsResponse),
			ObstructsRefund: a.oneIn(5) && o.checkout != nil,
		}
		o.treatments[payment] = t
		a.platform.Treat(o.reference(payment), t)
	}
}

// place sends the request of an order.
func (a *author) place(o *order) {
	a.submit(o, func() {
		x := o.start
		x.judge = func(status int, body Object) error {
			o.isRefused = status != 200
			mayRefuse := o.isUncreditable || o.checkout != nil && o.checkout.HasCart
			return report.Expect(status == 200 || mayRefuse, "%v: %d %s", x, status, toJSON(body))
		}
		a.call(x)
	})
}

// placeCharges begins an order whose charges are calls of a feature.
func (a *author) placeCharges(o *order) {
	nonce := a.drawNonce()
	o.hasNonce = nonce != ""
	o.start.Request["nonce"] = nonce
	a.drawTreatments(o)
	a.place(o)
}

func payInFeature(a *author) {
	o := a.newOrder("Purchase", pick(a, []int{1, 1, 2}))
	o.start.Request["payments"] = len(o.treatments)
	a.placeCharges(o)
}

func payByMessage(a *author) {
	o := a.newOrder("Delegate", 1)
	o.start.Request["tenant"] = pick(a, BookTenants)
	a.placeCharges(o)
}

// payByTimer has the first time in its request, so that a repeated request plans the same times.
func payByTimer(a *author) {
	o := a.newOrder("Subscribe", 1)
	o.bill = &bill{first: a.now.Add(halfHour), catchesUp: true}
	if a.sometimes("repeating-bill") {
		o.bill.every = pick(a, []time.Duration{12 * time.Hour, 24 * time.Hour})
		o.bill.catchesUp = !a.oneIn(3)
	}
	o.start.Request["first"] = o.bill.first
	o.start.Request["every"] = int(o.bill.every.Hours())
	o.start.Request["catchUp"] = o.bill.catchesUp
	a.placeCharges(o)
}

func transfer(a *author) {
	o := a.newOrder("Transfer", 0)
	o.start.Request["tenant"] = BookTenants[1-slices.Index(BookTenants, o.start.Tenant)]
	memo := when(a.sometimes("refused-credit"),
		pick(a, []string{"closed", fmt.Sprintf("%0*d", memoLengthMax+1, 0)}))
	o.isUncreditable = memo != ""
	o.start.Request["memo"] = cmp.Or(memo, "rent")
	a.place(o)
}

func (a *author) survey() Survey {
	s, err := a.platform.Survey(nil)
	a.require(err)
	return s
}

// auditBooks removes all obstacles, so that each order can end.
func auditBooks(a *author) {
	loseNode(a)
	a.resumeWork()
	for _, o := range a.orders {
		a.release(o)
		for o.awaitsShipment() {
			a.ship(o)
		}
	}
	s, err := a.platform.Survey(func(s Survey) error { return judgeBooks(a.orders, a.now, s) })
	a.require(err)
	for _, o := range a.orders {
		a.report.Count("orders " + either(o.isUndecidable, "without a full verdict", "with a verdict"))
	}
	for _, kind := range s.parkedItems() {
		a.report.Count("parked " + kind)
	}
}
