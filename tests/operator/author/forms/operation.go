// Pushes, rollbacks and the passing of time.

package forms

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"time"

	"onebox/operator/plan"
	"onebox/operator/report"
)

// Origin is the first time of each plan, seven hours before the clocks change in Europe. The model
// advances by whole hours, and all work is due at half past, so the real duration does not matter.
var Origin = time.Date(2060, time.March, 27, 18, 0, 0, 0, time.UTC)

const (
	operation   = "operation"
	namedTenant = "named-tenant"
	halfHour    = 30 * time.Minute
)

func init() {
	register("", form{name: operation, isBasic: true})
	register(operation,
		form{name: "advance", request: advance, isBasic: true},
		form{name: "rollback", request: rollback},
		// This form precedes the first requests of all others.
		form{name: namedTenant, isBasic: true, prepare: func(a *author) {
			if a.has(MoveInFill) || a.has("move-tenant") {
				a.require(a.platform.CreateTenant())
			}
		}},
	)
}

func advance(a *author) {
	// A call that is under way would miss its deadline.
	a.require(a.platform.Settle(func() error { return nil }))
	a.now = a.now.Add(plan.Pick[time.Duration](a.random, 1, 1, 2, 3, 5, 26, 49) * time.Hour)
	a.require(a.platform.Restart(a.now))
	for _, f := range a.forms() {
		if f.elapse != nil {
			f.elapse(a)
		}
	}
	a.audit()
}

func (a *author) clone(p *program) *program {
	cloned := &program{}
	a.require(json.Unmarshal([]byte(toJSON(p)), cloned))
	return cloned
}

func (a *author) push(f *form) {
	a.requireNamedLosses()
	next := a.clone(a.program)
	if !f.edit(a, next) {
		return
	}
	if f.deploy != nil {
		f.deploy(a, f, next)
	} else {
		a.deploy(f, next)
	}
}

func (a *author) deploy(f *form, next *program) {
	isRisky, isAllowed := a.assess(next)
	if !isAllowed {
		return
	}
	name := f.name
	if isRisky = isRisky || f.isRisky; f.refusal != "" {
		name += " (wrong)"
	} else if isRisky {
		name += " (risky)"
	}
	a.check = "edits"
	intents := a.intents(next)
	a.platform.Arrange(
		Circumstances{Intents: intents, Disturbance: cmp.Or(f.disturbance, a.drawDisturbance())})
	o, err := a.platform.Push(f.name, a.files(next))
	a.require(err)
	a.require(report.Expect(regexp.MustCompile(f.refusal).MatchString(o.Refusal),
		"the edit %s needs a refusal that matches %s, and has got %q", f.name, f.refusal, o.Refusal))
	if a.countEdit(name, o) {
		a.noteUnnamed("the edit "+f.name, intents, o)
		old := a.program
		a.adopt(next, o)
		a.earlier = append(a.earlier, old)
		a.version = max(a.version, next.Version)
	} else if f.refusal == "" {
		a.require(report.Expect(isRisky, "the compatible edit %s is refused: %s", name, o.Refusal))
	}
	a.audit()
}

func rollback(a *author) {
	last := len(a.earlier) - 1
	if last < 0 {
		return
	}
	if _, isAllowed := a.assess(a.earlier[last]); !isAllowed {
		return
	}
	intents := a.intents(a.earlier[last])
	a.platform.Arrange(Circumstances{Intents: intents, Disturbance: a.drawDisturbance()})
	o, err := a.platform.Rollback()
	a.require(err)
	if a.countEdit("rollback (risky)", o) {
		a.noteUnnamed("a rollback", intents, o)
		a.adopt(a.earlier[last], o)
		a.earlier = a.earlier[:last]
	}
	a.audit()
}

func (a *author) isRollback(next *program) bool { return slices.Contains(a.earlier, next) }

func (a *author) adopt(next *program, o Outcome) {
	for _, f := range a.forms() {
		if f.adopt != nil {
			f.adopt(a, next, o)
		}
	}
	a.program = next
}

// assess reports whether a change has a hazard, and whether the plan has the forms of its hazards.
func (a *author) assess(next *program) (isRisky, isAllowed bool) {
	for _, f := range catalog {
		if f.hazard != nil && f.hazard(a, next) {
			if !a.has(f.name) {
				return true, false
			}
			isRisky = true
		}
	}
	return isRisky, true
}

func (a *author) countEdit(name string, o Outcome) (isAccepted bool) {
	a.report.Count(either(o.Refusal == "", "accepted ", "refused ") + name)
	if o.Refusal == "" && len(o.Accepted) > 0 {
		a.report.Count("consents to losses")
	}
	return o.Refusal == ""
}

// raiseVersion gives a program the next version of apply, and returns it.
func (a *author) raiseVersion(next *program) int {
	next.Version = a.version + 1
	return next.Version
}
