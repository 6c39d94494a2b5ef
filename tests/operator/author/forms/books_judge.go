// The judge of the part `books`. It compares the books of the processor with the rows of the
// service, and with the items that onebox has parked.

package forms

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"onebox/operator/report"
)

// Survey is the state of the processor, and that of the service in all tenants.
type Survey struct {
	// Books has the payments by their references.
	Books map[string]Payment
	// SharedKeys describes each key that the processor has received for two orders.
	SharedKeys []string
	// Postings counts how often the service has recorded each state of each reference.
	Postings map[string]map[string]int
	// Runs has the runs that exist, by the names of their orders.
	Runs  map[string]RunView
	Calls []WaitingCall
	// RefusedMessages has the number of messages that each sending tenant has set aside.
	RefusedMessages map[string]int
}

// Payment is an entry in the books. A refund counts only if it follows a charge.
type Payment struct{ Charges, Refunds, Cents int }

// WaitingCall is an outside call without a result.
type WaitingCall struct {
	Number               json.Number
	Endpoint, Key, Error string
	IsParked             bool
	// Reference is empty if the processor has never received the key.
	Reference string
}

// OrderOf returns the name of the order that a payment belongs to.
func OrderOf(reference string) string {
	name, _, _ := strings.Cut(reference, "/")
	return name
}

func (s Survey) run(o *order) RunView { return s.Runs[o.name] }

func (s Survey) isPaid(reference string) bool {
	return s.Postings[reference]["paid"] > s.Postings[reference]["withdrawn"]
}

// hasResult reports whether the reply of a feature's call is recorded.
func (s Survey) hasResult(reference string) bool {
	states := s.Postings[reference]
	return states["paid"]+states["declined"]+states["unknown"] > 0
}

func (s Survey) hasEnded(o *order) bool {
	switch {
	case o.isTransfer():
		return s.Postings[o.name]["credited"] > 0
	case o.checkout != nil:
		// An ended run expires.
		return s.Postings[o.name]["begun"] > 0 &&
			slices.Contains([]string{"completed", "failed", ""}, s.run(o).State)
	}
	for payment := range o.treatments {
		if !s.hasResult(o.reference(payment)) {
			return false
		}
	}
	return o.bill == nil || o.bill.every == 0
}

// parkedItems returns the kind of each parked item.
func (s Survey) parkedItems() (kinds []string) {
	for _, c := range s.Calls {
		if c.IsParked {
			kinds = append(kinds, "calls")
		}
	}
	for _, r := range s.Runs {
		if r.State == "parked" {
			kinds = append(kinds, "runs")
		}
	}
	for _, count := range s.RefusedMessages {
		kinds = append(kinds, slices.Repeat([]string{"messages"}, count)...)
	}
	return kinds
}

// bookJudge collects all faults, because the orders of a plan are independent.
type bookJudge struct {
	Survey
	now    time.Time
	faults []string
	// unsentCalls counts the parked calls whose keys the processor has never received. Each one
	// stands for one payment that waits and may be parked.
	unsentCalls int
	// uncredited counts the transfers of each tenant that a refused message stands for.
	uncredited map[string]int
}

func judgeBooks(orders []*order, now time.Time, s Survey) error {
	j := &bookJudge{Survey: s, now: now, uncredited: map[string]int{}}
	for _, c := range s.Calls {
		if c.IsParked && c.Reference == "" {
			j.unsentCalls++
		}
	}
	for _, key := range s.SharedKeys {
		j.faults = append(j.faults, "two orders share a key: "+key)
	}
	for _, o := range orders {
		j.judgeOrder(o)
	}
	for _, tenant := range BookTenants {
		if count := s.RefusedMessages[tenant]; count > j.uncredited[tenant] {
			j.faults = append(j.faults, fmt.Sprintf("parked without a reason: %d messages of %s, for %d "+
				"refused credits", count, tenant, j.uncredited[tenant]))
		}
	}
	return report.Expect(j.faults == nil, "%s", strings.Join(j.faults, "\n"))
}

// judgeOrder reports the first fault of an order.
func (j *bookJudge) judgeOrder(o *order) {
	var fault string
	switch {
	case o.isTransfer():
		fault = j.transferFault(o)
	case o.checkout != nil:
		fault = j.runFault(o)
	default:
		fault = j.firstFault(o, j.featureFault)
	}
	if fault != "" {
		j.faults = append(j.faults, fmt.Sprintf("%s: %v", fault, o))
	}
}

// firstFault applies a rule to each payment. It includes a bill that is not due yet.
func (j *bookJudge) firstFault(o *order, rule func(o *order, payment int) string) string {
	for payment := range o.payments(j.now) + either(o.bill != nil, 1, 0) {
		if fault := rule(o, payment); fault != "" {
			reference := o.reference(payment)
			return fmt.Sprintf("%s: %s has %+v and the rows %v", fault, reference, j.Books[reference],
				j.Postings[reference])
		}
	}
	return ""
}

func (j *bookJudge) transferFault(o *order) string {
	debits := j.Postings[o.name]["debited"]
	credits := j.Postings[o.name]["credited"]
	tenant := o.start.Tenant
	switch {
	case debits != either(o.isRefused, 0, 1) || credits > debits:
		return fmt.Sprintf("not transferred once: %d debits and %d credits", debits, credits)
	case credits == debits:
		return ""
	case !o.isUncreditable || j.uncredited[tenant] == j.RefusedMessages[tenant]:
		return "money has vanished"
	}
	j.uncredited[tenant]++
	return ""
}

func (j *bookJudge) featureFault(o *order, payment int) string {
	reference := o.reference(payment)
	if fault := j.bookFault(o, payment); fault != "" || payment >= o.payments(j.now) {
		return fault
	}
	if o.bill != nil && !o.bill.catchesUp && j.Postings[reference] == nil {
		// The timer has skipped this time, at which only a lost cluster may have charged.
		return when(j.Books[reference].Charges > 0 && !o.isRestored(), "charged without a row")
	}
	if !j.hasResult(reference) {
		return j.waitFault(o, func(c WaitingCall) bool { return c.Reference == reference })
	}
	if j.Postings[reference]["unknown"] > 0 {
		return when(!o.isInterrupted && o.outcome(payment) != StaysPending, "unknown without a reason")
	}
	if fault := j.rowFault(o, payment); fault != "" {
		return fault
	}
	return when(!j.isPaid(reference) && o.outcome(payment) != Declines, "declined without a reason")
}

func (j *bookJudge) runFault(o *order) string {
	if fault := j.firstFault(o, j.bookFault); fault != "" || o.isUndecidable || o.isRefused {
		return fault
	}
	run := j.run(o)
	if run.State == "parked" {
		return when(!o.mayBeParked(j.now), "parked without a reason: "+run.Problem)
	}
	if !j.hasEnded(o) {
		return j.waitFault(o, o.hasSent)
	}
	if fault := j.firstFault(o, j.rowFault); fault != "" {
		return fault
	}
	isPaid := j.isPaid(o.reference(0))
	if !isPaid && !o.mayFail() {
		return "failed without a reason: " + run.Reason
	}
	return j.firstFault(o, func(o *order, payment int) string {
		isRight := j.isPaid(o.reference(payment)) == isPaid &&
			run.State != either(isPaid, "failed", "completed")
		return when(!isRight, "neither all nor nothing, in the state "+run.State)
	})
}

// bookFault has the rules that neither a parked item nor a lost write suspends.
func (j *bookJudge) bookFault(o *order, payment int) string {
	switch entry := j.Books[o.reference(payment)]; {
	case entry.Charges > 1:
		return "charged twice"
	case entry.Charges == 0:
		return ""
	case o.isRefused || payment >= o.payments(j.now):
		return "charged without an order"
	case entry.Cents != o.cents:
		return fmt.Sprint("charged another amount than ", o.cents)
	case entry.Refunds > 1 && !o.isUndecidable:
		return "refunded twice"
	}
	return ""
}

// rowFault compares the rows of an ended payment with the books.
func (j *bookJudge) rowFault(o *order, payment int) string {
	reference := o.reference(payment)
	switch entry := j.Books[reference]; {
	case j.Postings[reference]["paid"] > 1:
		return "recorded twice"
	case !j.isPaid(reference):
		return when(entry.Charges > entry.Refunds, "charged, and neither paid nor refunded")
	case entry.Charges == 0:
		return "paid without a charge"
	case entry.Refunds > 0:
		return "both paid and refunded"
	}
	return ""
}

// waitFault judges a payment or a run without an end. owns selects its calls.
func (j *bookJudge) waitFault(o *order, owns func(WaitingCall) bool) string {
	i := slices.IndexFunc(j.Calls, func(c WaitingCall) bool { return c.IsParked && owns(c) })
	switch {
	case i >= 0:
		return when(!o.mayBeParked(j.now), "parked without a reason: "+j.Calls[i].Error)
	case j.unsentCalls == 0:
		return "neither ended nor parked"
	case !o.mayBeParked(j.now):
		return "not ended, or parked without a reason before its first attempt"
	}
	j.unsentCalls--
	return ""
}

func (o *order) isRestored() bool { return !o.restoredFrom.IsZero() }

func (o *order) outcome(payment int) string {
	if payment >= len(o.treatments) {
		return ""
	}
	return o.treatments[payment].Outcome
}

func (o *order) meets(outcome string) bool {
	return slices.ContainsFunc(o.treatments, func(t Treatment) bool { return t.Outcome == outcome })
}

// mayFail reports whether a run has a reason to end without its payments.
func (o *order) mayFail() bool {
	return o.isCancelled || o.isInterrupted || o.isOverdue || o.checkout.HasCart ||
		o.meets(Declines) || o.meets(StaysPending)
}

// mayBeParked reports whether the order has met a loss, or has doubtful code.
func (o *order) mayBeParked(now time.Time) bool {
	c := o.checkout
	switch {
	case o.isInterrupted:
		return true
	case o.meets(StaysPending) && (c != nil || o.isRestored() || o.followsRestore):
		return true
	case o.isRestored() && (o.hasNonce || now.Sub(o.restoredFrom) >= keyRetention):
		return true
	}
	return c != nil &&
		(c.HasCart || c.isDoubtful() && o.mayFail() || c.isConcurrent() && o.isRestored())
}

// String names the code of the order, and everything that it has met.
func (o *order) String() string {
	facts := []string{when(o.hasNonce, "new body"), when(o.isUncreditable, "refused-credit")}
	for payment, t := range o.treatments {
		if text := strings.TrimSpace(t.Outcome + " " + t.Obstacle); text != "" {
			facts = append(facts, fmt.Sprint(payment, ": ", text,
				when(t.ObstructsRefund && t.Obstacle != "", " of the refund")))
		}
	}
	facts = append(facts, when(o.isCancelled, "cancelled"),
		when(o.isInterrupted, "outage during a call"), when(o.isOverdue, "overdue"),
		when(o.isRestored(), "restored"), when(o.isRetriedLate, "late retry"))
	code := o.start.Method
	if o.checkout != nil {
		code += fmt.Sprintf(" (%v)", o.checkout)
	}
	return fmt.Sprintf("%s, %s [%s]", o.name, code,
		list(slices.DeleteFunc(facts, func(fact string) bool { return fact == "" })))
}
