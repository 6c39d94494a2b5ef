// The schema of the part `books`, and its features. No feature looks for an earlier payment of its
// order, because only onebox may prevent a second one.

package forms

import "fmt"

// bookCode describes the program of the part.
type bookCode struct {
	// PaidIsZero gives the value 0 of the charge's status a meaning.
	PaidIsZero bool
	// HasBroadRefusals also lists the statuses with which the processor rejects another body.
	HasBroadRefusals bool
	Checkouts        []*checkout
}

func drawBookCode(a *author) {
	a.program.Books = bookCode{PaidIsZero: a.has("paid-is-zero"),
		HasBroadRefusals: a.has("broad-refusals")}
}

func writeBooks(_ *author, p *program, s *source) {
	s.codef(`import type { Flow, Tx } from "#onebox";`)
	writePostings(s)
	p.Books.writeCalls(s)
	writeCharges(s)
	writeTransfers(s)
}

// writePostings declares the rows. They count how often each payment has reached each state.
func writePostings(s *source) {
	fields := []string{"string reference = 1", "string state = 2", "uint64 run = 3"}
	s.event("Posted", 1, 1, fields...)
	s.message("Posting", append(fields, "uint32 count = 4",
		`option (onebox.table) = { id: 1 name: "postings" key: ["reference", "state"] }`)...)
	s.method(rpc{name: "ListPostings", returns: "Postings", options: readOnly})
	s.message("Postings", "repeated Posting postings = 1")
	s.event("Numbered", 2, 1, "uint64 id = 1 [(onebox.field).new_id = true]")
	s.codef(`apply(Posted, (rows, posting) => {
  const count = (rows.postings.get(posting.reference, posting.state)?.count ?? 0) + 1;
  rows.postings.put({ ...posting, count });
});
apply(Numbered, () => {});

query(ListPostings, (reader) => ({ postings: reader.postings.all().toArray() }));

function drawNonce(access: Tx | Flow, kind: string) {
  if (kind !== "id-in-charge") return kind ? String(access.random()) : "";
  const id = access.newId();
  access.record(Numbered, { id });
  return String(id);
}`)
}

func (c bookCode) writeCalls(s *source) {
	const option = `option (onebox.call) = { endpoint: "processor" post: %q returns: %q%s }`
	refusals := when(c.HasBroadRefusals, " refusals: [400, 402, 422]")
	s.message("Charge", fmt.Sprintf(option, "/charges", "Receipt", refusals),
		"string reference = 1", "uint32 cents = 2", "string nonce = 3")
	s.message("Receipt", "string id = 1", "Status status = 2")
	s.message("Refund", fmt.Sprintf(option, "/refunds", "Reversal", ""), "string reference = 1")
	s.message("Reversal", "string id = 1")
	s.messages += fmt.Sprintf("\nenum Status { %s }\n", either(c.PaidIsZero,
		"PAID = 0; FAILED = 1;", "STATUS_UNSPECIFIED = 0; PAID = 1; FAILED = 2;"))
}

// writeCharges declares one feature for each cause of a call: a request, a message and a timer.
func writeCharges(s *source) {
	request := func(more ...string) []string {
		return append([]string{"string order = 1", "uint32 cents = 2", "string nonce = 3"}, more...)
	}
	bill := request("google.protobuf.Timestamp first = 4", "uint32 every = 5", "bool catch_up = 6")
	s.method(rpc{name: "Purchase", request: request("uint32 payments = 4")})
	s.method(rpc{name: "Delegate", request: request("string tenant = 4")})
	s.method(rpc{name: "Collect", grant: onlyService, request: request()})
	s.method(rpc{name: "Subscribe", request: bill})
	s.method(rpc{name: "Bill", grant: onlyService, options: `timer: { key: ["order"] }`,
		request: bill})
	s.method(rpc{name: "Charged", grant: onlyService,
		request: []string{"string reference = 1", "Receipt response = 2", "string refusal = 3"}})
	s.codef(`type Order = { order: string; cents: number; nonce: string };

function charge(tx: Tx, request: Order, payment: number) {
  const reference = request.order + "/" + payment;
  const body = { reference, cents: request.cents, nonce: drawNonce(tx, request.nonce) };
  tx.record(Posted, { reference, state: "begun" });
  tx.callEndpoint(Charge, body, { reply: [Charged, { reference }] });
  return {};
}

feature(Charged, (tx, { reference, response, refusal }) => {
  const failure = refusal.startsWith("http.") ? "declined" : "unknown";
  tx.record(Posted, { reference, state: response?.status === "PAID" ? "paid" : failure });
  return {};
});

feature(Purchase, (tx, request) => {
  for (let payment = 0; payment < request.payments; payment++) charge(tx, request, payment);
  return {};
});

feature(Delegate, (tx, { order, cents, nonce, tenant }) => {
  tx.send(Collect, { order, cents, nonce }, { tenant });
  return {};
});
feature(Collect, (tx, request) => charge(tx, request, 0));

feature(Subscribe, (tx, bill) => {
  const { first, every, catchUp } = bill;
  if (every) tx.schedule(first!, Bill, bill, { every: hours(every), catchUp });
  else tx.schedule(first!, Bill, bill);
  return {};
});
feature(Bill, (tx, bill) =>
  charge(tx, bill, bill.every && Number((tx.plannedFor()! - bill.first!) / hours(bill.every))));`)
}

func writeTransfers(s *source) {
	s.method(rpc{name: "Transfer", request: []string{
		"string order = 1", "uint32 cents = 2", "string memo = 3", "string tenant = 4"}})
	s.method(rpc{name: "Credit", grant: onlyService, request: []string{
		"string order = 1", "uint32 cents = 2",
		fmt.Sprintf("string memo = 3 [(onebox.field).max_length = %d]", memoLengthMax)}})
	s.codef(`feature(Transfer, (tx, { order, cents, memo, tenant }) => {
  tx.record(Posted, { reference: order, state: "debited" });
  tx.send(Credit, { order, cents, memo }, { tenant });
  return {};
});

feature(Credit, (tx, { order, memo }) => {
  if (memo === "closed") refuse("FAILED_PRECONDITION", "the account is closed");
  tx.record(Posted, { reference: order, state: "credited" });
  return {};
});`)
}
