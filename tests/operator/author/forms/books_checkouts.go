// Workflows of random charges, waits and cleanups. Each one intends to keep all of its payments, or
// none.

package forms

import (
	"fmt"
	"slices"
	"strings"
)

const (
	checkouts     = "checkouts"
	checkoutCount = 8
	privateField  = "private-field"

	// The cleanups of a charge.
	undoWithRefund   = "undo-with-refund"
	compensateBefore = "compensate-before"
	compensateAfter  = "compensate-after"
	compensateLate   = "compensate-late"
	refundInCatch    = "refund-in-catch"
	refundInFinally  = "refund-in-finally"

	// The waits between charges.
	awaitShipment   = "await-shipment"
	shipmentTimeout = "shipment-timeout"
	shortSleep      = "short-sleep"
)

const fillCart = `const cart = new Cart();
flow.transact("fill", () => { fill(cart, cents); });
`

var waitCode = map[string]string{
	awaitShipment:   "await flow.signal(Shipped);\n",
	shipmentTimeout: "await flow.within(minutes(30), flow.signal(Shipped));\n",
	shortSleep:      "await flow.sleep(seconds(1) / 20n);\n",
}

func init() {
	register(books, form{name: checkouts, percent: 95, draw: drawCheckouts, write: writeCheckouts,
		request: checkOut, weight: 9})
	register(checkouts,
		form{name: undoWithRefund, isBasic: true},
		form{name: compensateBefore},
		form{name: compensateAfter},
		form{name: compensateLate},
		form{name: refundInCatch},
		form{name: refundInFinally},
		form{name: "concurrent-charges"},
		form{name: "record-paid-early"},
		form{name: awaitShipment, isBasic: true, request: shipAny, weight: 2},
		form{name: shipmentTimeout},
		form{name: shortSleep},
		form{name: privateField, percent: 25, isRisky: true, prepare: pushCart},
	)
}

// checkout is one workflow.
type checkout struct {
	Number int
	// FirstWait precedes the first stage. It can be empty.
	FirstWait string
	Stages    []stage
	Nonce     string
	// RecordsEarly records each payment right after its charge, and not at the end.
	RecordsEarly bool
	// HasCart computes the amount in a #private field inside `transact`, which a replay skips.
	HasCart bool
}

// stage has one charge for each cleanup, and then a wait, which can be empty. Several charges run
// in concurrent helpers.
type stage struct {
	Cleanups []string
	Wait     string
}

func (c *checkout) name() string { return fmt.Sprint("Checkout", c.Number) }

func (c *checkout) cleanups() (all []string) {
	for _, s := range c.Stages {
		all = append(all, s.Cleanups...)
	}
	return all
}

func (c *checkout) waits() []string {
	return append(each(c.Stages, func(s stage) string { return s.Wait }), c.FirstWait)
}

// isDoubtful reports whether a run can end at a place where onebox knows no cleanup for a charge.
func (c *checkout) isDoubtful() bool {
	all := c.cleanups()
	return slices.Contains(all, refundInCatch) || slices.Contains(all, compensateLate)
}

func (c *checkout) isConcurrent() bool { return len(c.cleanups()) > len(c.Stages) }

func (c *checkout) String() string {
	parts := []string{when(c.HasCart, privateField), c.FirstWait}
	for _, s := range c.Stages {
		parts = append(parts, strings.Join(s.Cleanups, "+"), s.Wait)
	}
	parts = append(parts, when(c.RecordsEarly, "record-paid-early"))
	return strings.Join(strings.Fields(strings.Join(parts, " ")), " ")
}

func drawCheckouts(a *author) {
	for number := range checkoutCount {
		a.program.Books.Checkouts = append(a.program.Books.Checkouts, a.drawCheckout(number+1))
	}
}

func (a *author) drawCheckout(number int) *checkout {
	c := &checkout{Number: number, Nonce: a.drawNonce(),
		RecordsEarly: a.sometimes("record-paid-early"), FirstWait: when(a.oneIn(4), a.drawWait())}
	for range pick(a, []int{1, 1, 2, 2, 3}) {
		c.Stages = append(c.Stages, a.drawStage())
	}
	return c
}

func (a *author) drawWait() string {
	return pick(a, []string{awaitShipment, shipmentTimeout, shortSleep}, a.has)
}

func (a *author) drawStage() stage {
	s := stage{Wait: when(a.oneIn(2), a.drawWait())}
	cleanups := []string{undoWithRefund, compensateBefore, compensateAfter}
	if a.oneIn(5) && a.has("concurrent-charges") {
		s.Cleanups = []string{pick(a, cleanups, a.has), pick(a, cleanups, a.has)}
		return s
	}
	cleanup := pick(a, append(cleanups, compensateLate, refundInCatch, refundInFinally), a.has)
	if s.Cleanups = []string{cleanup}; cleanup == compensateLate {
		s.Wait = a.drawWait()
	}
	return s
}

// pushCart adds its workflow in a push, because the check may refuse it.
func pushCart(a *author) {
	a.random = randomFor(a.plan.Seed, privateField)
	c := a.drawCheckout(checkoutCount + 1)
	c.HasCart = true
	c.FirstWait = a.drawWait()
	next := a.clone(a.program)
	next.Books.Checkouts = append(next.Books.Checkouts, c)
	a.deploy(find(privateField), next)
}

func writeCheckouts(_ *author, p *program, s *source) {
	s.event("Shipped", 3, 1)
	s.message("Run", "uint64 run = 1", "bool done = 2", "Answer response = 3", "string refusal = 4")
	s.method(rpc{name: "Ship", request: []string{"string order = 1"}})
	s.method(rpc{name: "CancelOrder", request: []string{"string order = 1"}})
	s.codef(`apply(Shipped, () => {});

feature(Ship, (tx, { order }) => {
  const begun = tx.postings.get(order, "begun");
  return { text: String(begun && tx.signalWorkflow(begun.run, Shipped, {})) };
});

feature(CancelOrder, (tx, { order }) => {
  const begun = tx.postings.get(order, "begun");
  return { text: String(begun && tx.cancelWorkflow(begun.run)) };
});

function requirePaid({ status }: { status: string }) {
  if (status !== "PAID") refuse("FAILED_PRECONDITION", "the charge is not paid");
}`)
	for _, c := range p.Books.Checkouts {
		c.write(s)
	}
}

func (c *checkout) write(s *source) {
	s.method(rpc{name: c.name(), returns: "Run", options: "workflow: true",
		request: []string{"string order = 1", "uint32 cents = 2"}})
	if c.HasCart {
		s.codef(`class Cart {
  #cents = 0;
  add(cents: number) { this.#cents += cents; }
  get total() { return this.#cents; }
}
const fill = (cart: Cart, cents: number) => cart.add(cents);`)
	}
	body := when(c.HasCart, fillCart) + waitCode[c.FirstWait] + c.stageCode(c.Stages, 0)
	s.codef(`workflow(%s, async (flow, { order, cents }) => {
  const name = (payment: number) => ({ reference: order + "/" + payment });
  const post = (payment: number, state: string) => flow.record(Posted, { ...name(payment), state });
  const body = (payment: number) => ({ ...name(payment), cents: %s, nonce: drawNonce(flow, %q) });
  const refund = (payment: number) => flow.call(Refund, name(payment));
  flow.record(Posted, { reference: order, state: "begun", run: flow.id() });
%s  return {};
});`, c.name(), either(c.HasCart, "cart.total", "cents"), c.Nonce, block(body))
}

// stageCode returns the statements from a stage to the end. Its first charge has this number.
func (c *checkout) stageCode(stages []stage, payment int) (code string) {
	if len(stages) == 0 {
		for number := range either(c.RecordsEarly, 0, payment) {
			code += fmt.Sprintf("post(%d, \"paid\");\n", number)
		}
		return code
	}
	s := stages[0]
	wait := waitCode[s.Wait]
	rest := c.stageCode(stages[1:], payment+len(s.Cleanups))
	if len(s.Cleanups) > 1 {
		for i, cleanup := range s.Cleanups {
			code += "(async () => {\n" + block(c.chargeCode(cleanup, payment+i, false)) + "})(),\n"
		}
		return "await Promise.all([\n" + block(code) + "]);\n" + wait + rest
	}
	charge := c.chargeCode(s.Cleanups[0], payment, len(stages) == 1 && wait == "")
	switch s.Cleanups[0] {
	case compensateLate:
		code = charge + wait + "flow.compensate(() => refund($N));\n" + rest
	case refundInCatch:
		code = charge + "try {\n" + block(wait+rest) +
			"} catch (error) {\n  await refund($N);\n  throw error;\n}\n"
	case refundInFinally:
		code = "let isKept$N = false;\ntry {\n" + block(charge+wait+rest+"isKept$N = true;\n") +
			"} finally {\n  if (!isKept$N) await refund($N);\n}\n"
	default:
		code = charge + wait + rest
	}
	return strings.ReplaceAll(code, "$N", fmt.Sprint(payment))
}

// chargeCode withdraws an early record in a compensation, unless the charge is the last wait.
func (c *checkout) chargeCode(cleanup string, payment int, isLastWait bool) string {
	const compensate = "flow.compensate(() => refund($N));\n"
	code := when(cleanup == compensateBefore, compensate) +
		"requirePaid(await flow.call(Charge, body($N))" +
		when(cleanup == undoWithRefund, ".undoWith(Refund, ({ id }) => ({ reference: id }))") + ");\n" +
		when(cleanup == compensateAfter, compensate) +
		when(c.RecordsEarly, "post($N, \"paid\");\n") +
		when(c.RecordsEarly && !isLastWait, "flow.compensate(() => post($N, \"withdrawn\"));\n")
	return strings.ReplaceAll(code, "$N", fmt.Sprint(payment))
}

// block indents lines that each end with a line break.
func block(code string) (text string) {
	for line := range strings.Lines(code) {
		text += "  " + line
	}
	return text
}

func checkOut(a *author) {
	c := pick(a, a.program.Books.Checkouts)
	o := a.newOrder(c.name(), len(c.cleanups()))
	o.checkout = c
	o.hasNonce = c.Nonce != ""
	a.drawTreatments(o)
	a.place(o)
}

func (o *order) awaitsShipment() bool {
	return o.checkout != nil && o.shipments < len(slices.DeleteFunc(o.checkout.waits(),
		func(wait string) bool { return wait != awaitShipment && wait != shipmentTimeout }))
}

func shipAny(a *author) {
	if o := pick(a, a.orders, (*order).awaitsShipment); o != nil {
		a.ship(o)
	}
}

func (a *author) ship(o *order) {
	o.shipments++
	x := o.followUp("Ship", fmt.Sprint("shipment-", o.shipments))
	a.submit(o, func() { a.call(x) })
}

// followUp returns a request that names the order, and not its run, whose id a restore can change.
func (o *order) followUp(method, purpose string) Exchange {
	return Exchange{Method: method, Tenant: o.start.Tenant, Key: o.start.Key + "-" + purpose,
		Request: Object{"order": o.name}}
}
