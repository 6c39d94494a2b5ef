// Outside calls and messages of features, their replies, and refusals after such effects.

package forms

import "fmt"

func init() {
	register("", form{name: "calls", audit: auditEffects,
		write: func(_ *author, _ *program, s *source) { s.needNotes() }})
	register("calls",
		form{name: "outside-call", write: writePay, request: pay},
		form{name: "message", write: writeForward, request: forward},
		form{name: "caught-refusal", write: writeAttempt, request: attempt},
	)
}

// declined is the card that the provider and the method Hold refuse.
const declined = "declined"

func (s *source) needProvider() {
	if s.declares("Charge") {
		return
	}
	const option = `option (onebox.call) = {
    endpoint: "provider" post: %q form: true returns: "Charge"
  }`
	s.message("CreateCharge", fmt.Sprintf(option, "/v1/charges"), "string card = 1")
	s.message("Refund", fmt.Sprintf(option, "/v1/refunds"), "string card = 1")
	s.message("Charge", "string id = 1")
}

func (s *source) needHold() {
	if s.declares("Hold") {
		return
	}
	s.method(rpc{name: "Hold", request: []string{"string part = 1", "string card = 2"}})
	s.codef(`feature(Hold, (tx, { part, card }) => {
  tx.record(Noted, { part, text: "held " + card });
  if (card === "declined") refuse("FAILED_PRECONDITION", "no funds");
  return { text: card };
});`)
}

func auditEffects(a *author) {
	auditNotes(a)
	check := func() error { return a.platform.ExpectEffects(a.effects) }
	if check() != nil {
		a.require(a.platform.Settle(check))
	}
}

// sender describes a feature that begins a call, and the method that notes the reply.
type sender struct{ name, call, response, result string }

func (d sender) write(s *source) {
	s.method(rpc{name: d.name,
		request: []string{"string card = 1", "uint32 times = 2", "bool regrets = 3", undoesField}})
	s.method(rpc{name: d.name + "Replied", grant: onlyService,
		request: []string{"string card = 1", d.response + " response = 2", "string refusal = 3"}})
	call := d.call + ", { reply: [" + d.name + "Replied, { card }] });"
	s.codef(`feature(%[1]s, (tx, { card, times, regrets, undoes }) => {
  for (let count = 0; count < times; count++) {
    %[2]s
  }
  if (regrets) refuse("ABORTED", "regretted");
  return {};
});

feature(%[1]sReplied, (tx, { card, response, refusal }) => {
  tx.record(Noted, { part: "calls", text: "%[1]s " + card + ": " + (response?.%[3]s ?? refusal) });
  return {};
});`, d.name, s.undoable("undoes && count === times - 1", call), d.result)
}

// send calls a sender. The function is the model of one call that succeeds.
func (a *author) send(method, refusal string, succeed func(card string)) {
	card := pick(a, []string{"visa", "a&b=c +%ü", declined})
	times := 1 + a.random.IntN(2)
	regrets := a.oneIn(4)
	request := Object{"card": card, "times": times, "regrets": regrets}
	if a.drawUndo(request) {
		times--
	}
	a.call(Exchange{Method: method, Request: request, refusal: when(regrets, "regretted")})
	for range either(regrets, 0, times) {
		a.note("calls", "%s %s: %s", method, card, either(card == declined, refusal, card))
		if card != declined {
			succeed(card)
		}
	}
}

func writePay(_ *author, _ *program, s *source) {
	s.needProvider()
	sender{"Pay", "tx.callEndpoint(CreateCharge, { card }", "Charge", "id"}.write(s)
}

func pay(a *author) { a.send("Pay", "http.402", func(card string) { a.effects[card]++ }) }

func writeForward(_ *author, _ *program, s *source) {
	s.needHold()
	sender{"Forward", `tx.send(Hold, { part: "calls", card }`, "Answer", "text"}.write(s)
}

func forward(a *author) {
	a.send("Forward", "FAILED_PRECONDITION", func(card string) { a.note("calls", "held %s", card) })
}

func writeAttempt(_ *author, _ *program, s *source) {
	s.method(rpc{name: "Attempt", request: []string{"bool regrets = 1"}})
	s.codef(`feature(Attempt, (tx, { regrets }) => {
  try {
    tx.record(Noted, { part: "calls", text: "attempted" });
    if (regrets) refuse("ABORTED", "regretted");
    return { text: "done" };
  } catch (error) {
    return { text: asRefusal(error).reason };
  }
});`)
}

// attempt expects that a refusal after an event refuses the request, also if the code catches it.
func attempt(a *author) {
	regrets := a.oneIn(2)
	a.call(Exchange{Method: "Attempt", Request: Object{"regrets": regrets},
		want: Object{"text": "done"}, refusal: when(regrets, "regretted")})
	if !regrets {
		a.note("calls", "attempted")
	}
}
