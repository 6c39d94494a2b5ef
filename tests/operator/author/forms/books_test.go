package forms

import (
	"strings"
	"testing"
)

// verdict returns the kind of the first fault of one order, or "right".
func verdict(o *order, s Survey) string {
	err := judgeBooks([]*order{o}, Origin, s)
	if err == nil {
		return "right"
	}
	kind, _, _ := strings.Cut(err.Error(), ":")
	return kind
}

func TestRunAgreesWithTheBooksOrIsParked(t *testing.T) {
	check := func(cleanup string, isCancelled bool, state string, paid int,
		entry Payment, want string) {
		t.Helper()
		o := &order{name: "o1", treatments: make([]Treatment, 1),
			checkout: &checkout{Stages: []stage{{Cleanups: []string{cleanup}}}}}
		o.isCancelled = isCancelled
		expect(t, verdict(o, Survey{Books: map[string]Payment{"o1/0": entry},
			Postings: map[string]map[string]int{"o1": {"begun": 1}, "o1/0": {"paid": paid}},
			Runs:     map[string]RunView{"o1": {State: state}}}), toJSON(want))
	}
	const cancelled, undisturbed = true, false
	kept := Payment{Charges: 1}
	refunded := Payment{Charges: 1, Refunds: 1}
	check(undoWithRefund, undisturbed, "completed", 1, kept, "right")
	check(undoWithRefund, undisturbed, "completed", 1, Payment{Charges: 2}, "charged twice")
	check(undoWithRefund, undisturbed, "completed", 1, Payment{}, "paid without a charge")
	check(undoWithRefund, undisturbed, "failed", 0, refunded, "failed without a reason")
	check(undoWithRefund, undisturbed, "running", 0, kept, "neither ended nor parked")
	check(undoWithRefund, cancelled, "failed", 0, refunded, "right")
	check(undoWithRefund, cancelled, "failed", 1, refunded, "both paid and refunded")
	check(undoWithRefund, cancelled, "parked", 0, kept, "parked without a reason")
	check(refundInCatch, cancelled, "failed", 0, kept, "charged, and neither paid nor refunded")
	check(refundInCatch, cancelled, "parked", 0, kept, "right")
	check(refundInCatch, cancelled, "parked", 0, Payment{Charges: 2}, "charged twice")
	check(refundInCatch, undisturbed, "parked", 0, kept, "parked without a reason")
}

func TestParkedCallNamesItsPayment(t *testing.T) {
	o := &order{name: "o1", treatments: make([]Treatment, 1), hasNonce: true}
	check := func(reference, want string) {
		t.Helper()
		calls := []WaitingCall{{IsParked: true, Reference: reference}}
		expect(t, verdict(o, Survey{Calls: calls}), toJSON(want))
	}
	check("o1/0", "parked without a reason")
	o.restoredFrom = Origin
	check("o1/0", "right")
	check("", "right")
	check("o2/0", "neither ended nor parked")
}

func TestNoMoneyVanishesBetweenTenants(t *testing.T) {
	o := &order{name: "o1", start: Exchange{Method: "Transfer", Tenant: "branch"},
		isUncreditable: true}
	check := func(credits, refused int, want string) {
		t.Helper()
		s := Survey{RefusedMessages: map[string]int{"branch": refused},
			Postings: map[string]map[string]int{"o1": {"debited": 1, "credited": credits}}}
		expect(t, verdict(o, s), toJSON(want))
	}
	check(1, 0, "right")
	check(0, 1, "right")
	check(0, 0, "money has vanished")
	check(2, 0, "not transferred once")
	check(1, 1, "parked without a reason")
}
