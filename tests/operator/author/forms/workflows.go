// One workflow of random actions, the model of its runs, and its edits.

package forms

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"onebox/operator/report"
)

func init() {
	register("", form{name: "workflows", draw: drawWorkflow, write: writeWorkflow,
		elapse: resumeRuns, audit: auditRuns})
	register("workflows",
		form{name: "start-run", request: startRun, weight: 2, isBasic: true},
		form{name: "send-signal", request: sendSignal, weight: 4, isBasic: true},
		form{name: "cancel-run", request: cancelRun},
		form{name: "finally"},
		form{name: "add-guarded-step", edit: addAction(action{IsGuarded: true}), weight: 2},
		form{name: "add-step", edit: addAction(action{}), isRisky: true},
		form{name: "remove-step", edit: removeAction, isRisky: true},
		form{name: "change-durations", edit: changeDurations},
	)
	register("finally", form{name: "cancel-in-try"})
}

// action is one statement of the workflow. workflows_actions.go has the kinds.
type action struct {
	Number, Hours int
	Kind          string
	IsGuarded     bool
}

type signal struct{ event, text string }

type run struct {
	id   any
	name string
	// at is the current action, and deadline the end of its wait.
	at       action
	deadline time.Time
	// last is the result of the previous action.
	last          string
	signals       []signal
	compensations []func()
	undone        int
	refusal       string

	isDone, isAudited bool
}

func (a *author) drawAction(number int) (action, bool) {
	kind := pick(a, actionKinds).name
	// Many actions wait, so that edits and inputs meet unfinished runs.
	if waiting := pick(a, actionKinds, actionKind.waits); a.oneIn(3) {
		kind = waiting.name
	}
	return action{Number: number, Kind: kind, Hours: 1 + a.random.IntN(3)}, a.has(kind)
}

func drawWorkflow(a *author) {
	for i := range 4 + a.random.IntN(5) {
		if drawn, isAllowed := a.drawAction(i + 1); isAllowed {
			a.program.Actions = append(a.program.Actions, drawn)
		}
	}
}

func writeWorkflow(a *author, p *program, s *source) {
	s.needNotes()
	for _, kind := range actionKinds {
		if kind.needs != nil && a.has(kind.name) {
			kind.needs(s)
		}
	}
	s.method(rpc{name: "Order", returns: "Run", options: "workflow: true",
		request: []string{"string name = 1"}})
	s.method(rpc{name: "GetRun", returns: "Run", options: `get_run: "Order"`,
		request: []string{"uint64 run = 1"}})
	s.method(rpc{name: "Steer",
		request: []string{"uint64 run = 1", "string input = 2", "string text = 3"}})
	s.message("Run", "uint64 run = 1", "bool done = 2", "Answer response = 3", "string refusal = 4")
	s.event("Approved", 11, 1, "string text = 1")
	s.event("Rejected", 12, 1, "string text = 1")
	body := strings.Join(each(p.Actions, action.code), "\n")
	body += when(p.AssignsOuterVariable, "\nflow.transact(\"assign\", () => {\n  last = \"\";\n});")
	if a.has("finally") {
		body = "try {\n" + indented(body) + "\n} finally {\n  note(\"finally\", \"\");\n}"
	}
	s.codef(`workflow(Order, async (flow, { name }) => {
  const note = (step: string, text: string) => {
    const event = { part: "workflows", text: name + " " + step + text };
    flow.transact(step, (tx) => tx.record(Noted, event));
  };
  let last = "the start";
  let undone = 0;
%s
  return { text: last };
});

feature(Steer, (tx, { run, input, text }) => {
  if (input === "cancel") return { text: String(tx.cancelWorkflow(run)) };
  const event = input === "Approved" ? Approved : Rejected;
  return { text: String(tx.signalWorkflow(run, event, { text })) };
});
apply(Approved, () => {});
apply(Rejected, () => {});`, indented(body))
}

func indented(code string) string { return "  " + strings.ReplaceAll(code, "\n", "\n  ") }

func (c action) code() string {
	code := "note(\"step $N\", \" after \" + last);\n" + c.kind().code
	if c.IsGuarded {
		code = "if (flow.hasChange(\"change $N\")) {\n" + indented(code) + "\n}"
	}
	return strings.NewReplacer("$N", fmt.Sprint(c.Number),
		"$WAIT", fmt.Sprintf("minutes(%.0f)", c.wait().Minutes())).Replace(code)
}

func (c action) wait() time.Duration { return time.Duration(c.Hours)*time.Hour - halfHour }

// enter begins the action at a position, or ends the run after the last one.
func (a *author) enter(r *run, position int) {
	if position == len(a.program.Actions) {
		a.end(r, "")
		return
	}
	r.at = a.program.Actions[position]
	r.deadline = a.now.Add(r.at.wait())
	a.note("workflows", "%s step %d after %s", r.name, r.at.Number, r.last)
	a.resume(r)
}

func (a *author) resume(r *run) {
	if r.isDone {
		return
	}
	position := slices.IndexFunc(a.program.Actions,
		func(c action) bool { return c.Number == r.at.Number })
	a.require(report.Expect(position >= 0,
		"an accepted edit has removed step %d, in which %s waits", r.at.Number, r.name))
	if result := r.at.kind().perform(a, r); result != "" {
		r.last = result
		a.enter(r, position+1)
	}
}

func (a *author) end(r *run, refusal string) {
	r.isDone = true
	r.refusal = refusal
	if a.has("finally") {
		a.note("workflows", "%s finally", r.name)
	}
	if refusal != "" {
		for _, compensate := range slices.Backward(r.compensations) {
			compensate()
		}
	}
}

func resumeRuns(a *author) {
	for _, r := range a.runs {
		a.resume(r)
	}
}

// auditRuns reads the end of each run only once, because ended runs expire.
func auditRuns(a *author) {
	auditEffects(a)
	for _, r := range a.runs {
		if r.isDone && !r.isAudited {
			r.isAudited = true
			a.await(Exchange{Method: "GetRun", Request: Object{"run": r.id}, want: Object{"done": true,
				"refusal": r.refusal, "response": either(r.refusal == "", Object{"text": r.last}, nil)}})
		}
	}
}

func startRun(a *author) {
	r := &run{name: fmt.Sprint("order", len(a.runs)+1), last: "the start"}
	r.id = a.call(Exchange{Method: "Order", Request: Object{"name": r.name}})["run"]
	a.runs = append(a.runs, r)
	a.enter(r, 0)
	auditRuns(a)
}

// steer sends an input, mostly to an unfinished run. The function is the model of its arrival.
func (a *author) steer(input signal, arrive func(*run)) {
	mayBeDone := a.oneIn(8)
	r := pick(a, a.runs, func(r *run) bool { return mayBeDone || !r.isDone })
	if r == nil {
		return
	}
	a.call(Exchange{Method: "Steer", want: Object{"text": fmt.Sprint(!r.isDone)},
		Request: Object{"run": r.id, "input": input.event, "text": input.text}})
	if !r.isDone {
		arrive(r)
	}
	auditRuns(a)
}

func sendSignal(a *author) {
	sent := signal{either(a.oneIn(4), "Rejected", "Approved"),
		fmt.Sprint("signal", a.random.IntN(1000))}
	a.steer(sent, func(r *run) {
		r.signals = append(r.signals, sent)
		a.resume(r)
	})
}

func cancelRun(a *author) {
	if !a.has("finally") || a.has("cancel-in-try") {
		a.steer(signal{event: "cancel"}, func(r *run) { a.end(r, "ABORTED") })
	}
}

func addAction(pattern action) func(*author, *program) bool {
	return func(a *author, next *program) bool {
		added, isAllowed := a.drawAction(a.newNumber())
		added.Kind = either(isAllowed, added.Kind, "signal")
		added.IsGuarded = pattern.IsGuarded
		next.Actions = slices.Insert(next.Actions, a.random.IntN(len(next.Actions)+1), added)
		return a.has(added.Kind)
	}
}

func removeAction(a *author, next *program) bool {
	removed := pick(a, next.Actions)
	next.Actions = slices.DeleteFunc(next.Actions, func(c action) bool { return c == removed })
	return removed != action{}
}

// changeDurations leaves the waits that have begun as they are.
func changeDurations(_ *author, next *program) (hasChanged bool) {
	for i, old := range next.Actions {
		next.Actions[i].Hours++
		hasChanged = hasChanged || next.Actions[i].code() != old.code()
	}
	return hasChanged
}
