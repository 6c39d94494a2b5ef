// Pushes, rollbacks and the passing of time.

package forms

import (
	"encoding/json"
	"regexp"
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

func (a *author) push(f *form) {
	next := &program{}
	a.require(json.Unmarshal([]byte(toJSON(a.program)), next))
	if !f.edit(a, next) {
		return
	}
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
	a.platform.Arrange(Circumstances{f.losesData, a.drawDisturbance()})
	refusal, err := a.platform.Push(f.name, a.files(next))
	a.require(err)
	a.require(report.Expect(regexp.MustCompile(f.refusal).MatchString(refusal),
		"the edit %s needs a refusal that matches %s, and has got %q", f.name, f.refusal, refusal))
	if a.countEdit(name, refusal) {
		a.earlier = append(a.earlier, a.program)
		a.program = next
		a.version = max(a.version, next.Version)
	} else if f.refusal == "" {
		a.require(report.Expect(isRisky, "the compatible edit %s is refused: %s", name, refusal))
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
	a.platform.Arrange(Circumstances{Disturbance: a.drawDisturbance()})
	refusal, err := a.platform.Rollback()
	a.require(err)
	if a.countEdit("rollback (risky)", refusal) {
		a.program = a.earlier[last]
		a.earlier = a.earlier[:last]
	}
	a.audit()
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

func (a *author) countEdit(name, refusal string) (isAccepted bool) {
	a.report.Count(either(refusal == "", "accepted ", "refused ") + name)
	return refusal == ""
}

// raiseVersion gives a program the next version of apply, and returns it.
func (a *author) raiseVersion(next *program) int {
	next.Version = a.version + 1
	return next.Version
}
