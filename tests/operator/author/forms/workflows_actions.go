// The statements of a workflow, each with its code and its model.

package forms

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"onebox/operator/model"
)

type actionKind struct {
	name  string
	needs func(*source)
	// code assigns its result to the variable last. $N is its number, and $WAIT its duration.
	code string
	// perform returns the result, or "" if the run waits or has ended.
	perform func(*author, *run) string
}

var actionKinds = []actionKind{{
	// The previous result must survive the replay.
	name:    "sleep",
	code:    `await flow.sleep($WAIT);`,
	perform: func(a *author, r *run) string { return when(timeout(a, r) != "", r.last) },
}, {
	name:    "signal",
	code:    `last = (await flow.signal(Approved)).text;`,
	perform: func(_ *author, r *run) string { return r.take("Approved").text },
}, {
	name: "within",
	code: `try {
  last = (await flow.within($WAIT, flow.signal(Approved))).text;
} catch (error) {
  if (!isFlowError(error) || !error.is("DEADLINE_EXCEEDED")) throw error;
  last = "late";
}`,
	perform: approvalOrTimeout,
}, {
	name: "race",
	code: `const winner$N = await Promise.race([flow.signal(Approved), flow.sleep($WAIT)]);
last = winner$N ? winner$N.text : "late";`,
	perform: approvalOrTimeout,
}, {
	name: "first",
	code: `const first$N = await flow.first({
  yes: flow.signal(Approved),
  no: flow.signal(Rejected),
  late: flow.sleep($WAIT),
});
if (first$N.no) refuse("FAILED_PRECONDITION", "rejected");
last = first$N.yes?.text ?? "late";`,
	perform: func(a *author, r *run) string {
		taken := r.take("Approved", "Rejected")
		if taken.event == "Rejected" {
			a.end(r, "FAILED_PRECONDITION")
			return ""
		}
		return cmp.Or(taken.text, timeout(a, r))
	},
}, {
	name: "undo-with", needs: (*source).needProvider,
	code: `const charge$N = flow.call(CreateCharge, { card: name + ".$N" });
last = (await charge$N.undoWith(Refund, ({ id }) => ({ card: id }))).id;`,
	perform: func(a *author, r *run) string {
		card := fmt.Sprint(r.name, ".", r.at.Number)
		a.effects[card]++
		r.compensations = append(r.compensations, func() { a.effects[card+model.Undone]++ })
		return card
	},
}, {
	name: "all", needs: (*source).needProvider,
	code: `const calls$N = ["a", "b", "a"].map((card) =>
  flow.call(CreateCharge, { card }).undoWith(Refund, ({ id }) => ({ card: id })));
last = (await Promise.all(calls$N)).map(({ id }) => id).join();`,
	perform: func(a *author, r *run) string {
		for _, card := range []string{"a", "b", "a"} {
			a.effects[card]++
			r.compensations = append(r.compensations, func() { a.effects[card+model.Undone]++ })
		}
		return "a,b,a"
	},
}, {
	name: "declined-call", needs: (*source).needProvider,
	code: `try {
  await flow.call(CreateCharge, { card: "declined" });
} catch (error) {
  if (!isFlowError(error)) throw error;
  last = error.refusal;
}`,
	perform: func(*author, *run) string { return "http.402" },
}, {
	name: "local-call", needs: (*source).needHold,
	code: `last = (await flow.call(Hold, { part: "workflows", card: name })).text;`,
	perform: func(a *author, r *run) string {
		a.note("workflows", "held %s", r.name)
		return r.name
	},
}, {
	name: "compensate",
	code: `flow.compensate(() => note("undoes $N", " as number " + ++undone));`,
	perform: func(a *author, r *run) string {
		number := r.at.Number
		r.compensations = append(r.compensations, func() {
			r.undone++
			a.note("workflows", "%s undoes %d as number %d", r.name, number, r.undone)
		})
		return r.last
	},
}, {
	name:    "clock",
	code:    `last = new Date().toISOString().slice(0, 13);`,
	perform: hour,
}, {
	name: "transact",
	code: `last = flow.transact("read $N", Answer, (tx) => ({
  text: toDate(tx.now()).toISOString().slice(0, 13),
})).text;`,
	perform: hour,
}}

func init() {
	for _, kind := range actionKinds {
		register("workflows", form{name: kind.name,
			isBasic: kind.name == "sleep" || kind.name == "signal"})
	}
}

func (c action) kind() actionKind {
	i := slices.IndexFunc(actionKinds, func(k actionKind) bool { return k.name == c.Kind })
	return actionKinds[i]
}

func (k actionKind) waits() bool {
	return strings.Contains(k.code, "flow.signal") || strings.Contains(k.code, "$WAIT")
}

// take consumes the oldest signal with one of the events.
func (r *run) take(events ...string) (taken signal) {
	i := slices.IndexFunc(r.signals, func(s signal) bool { return slices.Contains(events, s.event) })
	if i >= 0 {
		taken = r.signals[i]
		r.signals = slices.Delete(r.signals, i, i+1)
	}
	return taken
}

func timeout(a *author, r *run) string { return when(r.deadline.Before(a.now), "late") }

// approvalOrTimeout leaves a later signal to the next wait.
func approvalOrTimeout(a *author, r *run) string {
	return cmp.Or(r.take("Approved").text, timeout(a, r))
}

func hour(a *author, _ *run) string { return a.now.Format("2006-01-02T15") }
