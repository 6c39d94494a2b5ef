// Timers, waiting runs and stored responses. Each holds a message of an older version.

package forms

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"onebox/operator/report"
)

const (
	storedTimers    = "stored-timers"
	waitingRuns     = "waiting-runs"
	storedResponses = "stored-responses"
	// heldMax bounds the runs and the responses that the model of a tenant follows.
	heldMax = 2
)

func init() {
	draw := func(message string) func(*author) {
		return func(a *author) { a.drawMessages(message) }
	}
	register(storedValues,
		form{name: storedTimers, draw: draw(noticeRequest), write: writeNotices, request: setNotice,
			weight: 2, elapse: perSite(fireNotices), audit: perSite(auditReports)},
		form{name: waitingRuns, draw: draw(deliveryRequest), write: writeDeliveries, request: deliver,
			audit: perSite(auditDeliveries)},
		form{name: storedResponses, draw: draw(quoteResponse), write: writeQuotes, request: quote,
			audit: perSite(auditQuotes)},
	)
}

// waitingWork belongs to a site. An accepted loss removes its items, which may then do anything.
type waitingWork struct {
	notices, deliveries, quotes []*held
	// notes has the count of each text, by the name of the item that has reported it.
	notes map[string]map[string]int
}

// held is a timer, a run or a response.
type held struct {
	name   string
	values content
	// until is the time of a timer, or the last time at which a response is certainly stored.
	until time.Time
	run   any
	// request has led to a response.
	request Exchange
}

func (a *author) hold(s *site, kind, message string) *held {
	a.heldCount++
	h := &held{name: fmt.Sprint(kind, a.heldCount), values: a.drawContent(s.code, message)}
	s.notes[h.name] = map[string]int{}
	return h
}

// reportCode returns a statement that notes a request.
func (c *parcelCode) reportCode(message string) string {
	return fmt.Sprintf(`tx.record(Noted, { part: "parcels", text: request.name + " " + %s })`,
		c.showCode(message, "request"))
}

// auditReports waits for missing notes. A surplus note is final.
func auditReports(a *author, s *site) {
	want := map[string]int{}
	for name, texts := range s.notes {
		for text, count := range texts {
			want[name+" "+text] = count
		}
	}
	isFinal := false
	x := s.receives(Exchange{Method: "CountNotes", Request: Object{"part": "parcels"}, IsAudit: true})
	x.judge = func(status int, body Object) error {
		got := map[string]int{}
		counts, _ := body["counts"].(Object)
		for text, value := range counts {
			count, _ := value.(float64)
			if name, _, _ := strings.Cut(text, " "); s.notes[name] != nil {
				got[text] = int(count)
				isFinal = isFinal || got[text] > want[text]
			}
		}
		return cmp.Or(report.Expect(status == 200, "%v: %d %s", x, status, toJSON(body)),
			CompareCounts("notes of "+x.String(), got, want))
	}
	var violation error
	a.platform.Await(func() error {
		_, violation = a.platform.Call(x)
		return either(isFinal, nil, violation)
	})
	a.require(violation)
}

func writeNotices(_ *author, p *program, s *source) {
	c := p.Parcels
	s.method(rpc{name: "Notify", grant: onlyService,
		options: `timer: { key: ["name"` + when(c.KeyHasTopic, `, "topic"`) + `] }`,
		request: c.declare(s, noticeRequest, "string name = 1", "string topic = 2")})
	s.method(rpc{name: "SetNotice",
		request: []string{"string name = 1", "google.protobuf.Timestamp at = 2", "string values = 3"}})
	s.codef(`feature(SetNotice, (tx, { name, at, values }) => {
  const given = JSON.parse(values);
  tx.schedule(at!, Notify, { name, topic: "pickup", %s });
  return {};
});

feature(Notify, (tx, request) => {
  %s;
  return {};
});`, c.copyCode(noticeRequest, noticeRequest, "given"), c.reportCode(noticeRequest))
}

func setNotice(a *author) {
	s := pick(a, a.currentSites())
	h := a.hold(s, "timer", noticeRequest)
	h.until = a.now.Add(time.Duration(1+a.random.IntN(2))*time.Hour - halfHour)
	a.call(s.receives(Exchange{Method: "SetNotice", Request: Object{"name": h.name, "at": h.until,
		"values": toJSON(s.code.object(noticeRequest, h.values, codeName))}}))
	s.notices = append(s.notices, h)
}

func fireNotices(a *author, s *site) {
	s.notices = slices.DeleteFunc(s.notices, func(h *held) bool {
		isDue := h.until.Before(a.now)
		if isDue {
			s.notes[h.name][s.code.show(noticeRequest, h.values)]++
		}
		return isDue
	})
}

func writeDeliveries(_ *author, p *program, s *source) {
	c := p.Parcels
	s.method(rpc{name: "Deliver", returns: "Delivery", options: "workflow: true",
		request: c.declare(s, deliveryRequest, "string name = 1")})
	s.message("Delivery",
		"uint64 run = 1", "bool done = 2", "Answer response = 3", "string refusal = 4")
	s.method(rpc{name: "AskRun", request: []string{"uint64 run = 1", "bool ends = 2"}})
	s.event("RunAsked", 4, 1, "bool ends = 1")
	checks := each(c.Checks, func(number int) string {
		return fmt.Sprintf("  flow.transact(\"check %d\", () => {});\n", number)
	})
	s.codef(`workflow(Deliver, async (flow, request) => {
%s  while (!(await flow.signal(RunAsked)).ends) {
    flow.transact("report", (tx) => %s);
  }
  return { text: "delivered" };
});

feature(AskRun, (tx, { run, ends }) => ({
  text: String(tx.signalWorkflow(run, RunAsked, { ends })),
}));
apply(RunAsked, () => {});`, strings.Join(checks, ""), c.reportCode(deliveryRequest))
}

// deliver starts no run in the last of several tenants, so that a trial there can change the steps.
func deliver(a *author) {
	sites := a.currentSites()
	s := pick(a, sites[:max(1, len(sites)-1)])
	if len(s.deliveries) == heldMax {
		a.call(s.receives(Exchange{Method: "AskRun", want: Object{"text": "true"},
			Request: Object{"run": s.deliveries[0].run, "ends": true}}))
		s.deliveries = s.deliveries[1:]
	}
	h := a.hold(s, "run", deliveryRequest)
	request := s.code.object(deliveryRequest, h.values, publicName)
	request["name"] = h.name
	h.run = a.call(s.receives(Exchange{Method: "Deliver", Request: request}))["run"]
	s.deliveries = append(s.deliveries, h)
}

// auditDeliveries lets each waiting run report its request.
func auditDeliveries(a *author, s *site) {
	for _, h := range s.deliveries {
		a.call(s.receives(Exchange{Method: "AskRun", Request: Object{"run": h.run}, IsAudit: true,
			want: Object{"text": "true"}}))
		s.notes[h.name][s.code.show(deliveryRequest, h.values)]++
	}
	auditReports(a, s)
}

func writeQuotes(_ *author, p *program, s *source) {
	c := p.Parcels
	s.message(quoteResponse, c.declare(s, quoteResponse, "string name = 1")...)
	s.method(rpc{name: "Quote", returns: quoteResponse,
		request: []string{"string name = 1", "string values = 2"}})
	s.codef(`feature(Quote, (tx, { name, values }) => {
  const given = JSON.parse(values);
  tx.record(Noted, { part: "parcels", text: name + " executed" });
  return { name, %s };
});`, c.copyCode(quoteResponse, quoteResponse, "given"))
}

func quote(a *author) {
	s := pick(a, a.currentSites())
	h := a.hold(s, "quote", quoteResponse)
	h.until = a.now.Add(22 * time.Hour)
	h.request = s.receives(Exchange{Method: "Quote", Key: h.name, Request: Object{"name": h.name,
		"values": toJSON(s.code.object(quoteResponse, h.values, codeName))}})
	s.notes[h.name]["executed"] = 1
	s.quotes = append(s.quotes[max(0, len(s.quotes)+1-heldMax):], h)
	a.sendQuote(s, h)
	h.request.IsAudit = true
}

func (a *author) sendQuote(s *site, h *held) {
	want := s.code.object(quoteResponse, h.values, publicName)
	want["name"] = h.name
	x := h.request
	x.judge = func(status int, body Object) error {
		return report.Expect(status == 200 && toJSON(body) == toJSON(want),
			"%v with the key %s\ngot:  %d %s\nwant: %s", x, x.Key, status, toJSON(body), toJSON(want))
	}
	a.call(x)
}

// auditQuotes repeats each request with its idempotency key.
func auditQuotes(a *author, s *site) {
	s.quotes = slices.DeleteFunc(s.quotes, func(h *held) bool { return h.until.Before(a.now) })
	for _, h := range s.quotes {
		a.sendQuote(s, h)
	}
	auditReports(a, s)
}
