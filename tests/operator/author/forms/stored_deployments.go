// Pushes that reach only some of the data, and pushes on a tight disk.

package forms

import (
	"cmp"

	"onebox/operator/report"
)

const laggingCluster = "lagging-cluster"

func init() {
	register(severalTenants,
		form{name: "trial", edit: editParcels(reviseCode), deploy: tryFirst, isRisky: true, weight: 2})
	register(storedValues,
		form{name: laggingCluster, percent: 30, adopt: sometimesPushLagging, prepare: func(a *author) {
			a.require(a.platform.StartLagging())
			a.addSite(&site{isLagging: true})
			a.lagging = a.sites[len(a.sites)-1]
		}},
		form{name: "tight-disk", percent: 25, write: writeTick},
	)
	register("tight-disk",
		form{name: "full-disk", request: fillDisk},
		form{name: TightFill, edit: editParcels(toggleIndex), disturbance: TightFill},
	)
}

func reviseCode(a *author, c *parcelCode) bool {
	c.Revision = a.newNumber()
	if !a.oneIn(3) && a.has(waitingRuns) {
		c.Checks = append(c.Checks, c.Revision)
	}
	return true
}

// tryFirst pushes the code to one tenant, and then a correction to all. A rollback ends the trial
// if onebox refuses the correction.
func tryFirst(a *author, f *form, next *program) {
	if a.files(next)[schemaPath] != a.files(a.program)[schemaPath] {
		return
	}
	sites := a.currentSites()
	s := either(a.oneIn(3), pick(a, sites), sites[len(sites)-1])
	a.platform.Arrange(Circumstances{Tenant: cmp.Or(s.tenant, a.platform.Tenant())})
	o, err := a.platform.Push(f.name, a.files(next))
	a.require(err)
	if a.countEdit(f.name+" (risky)", o) {
		s.code = next.Parcels
	}
	if a.audit(); o.Refusal != "" {
		return
	}
	corrected := a.clone(next)
	corrected.Parcels.Revision = a.newNumber()
	if a.deploy(&form{name: "corrected-trial", isRisky: true}, corrected); a.program == corrected {
		// A rollback would return to the trial.
		a.earlier = nil
		return
	}
	a.check = "edits"
	o, err = a.platform.Rollback()
	a.require(cmp.Or(err, report.Expect(o.Refusal == "", "the trial cannot end: %s", o.Refusal)))
	s.code = a.program.Parcels
	a.audit()
}

// sometimesPushLagging skips half of the pushes. The cluster receives none after a refusal, or
// after the first cluster has rolled back a version that both have had.
func sometimesPushLagging(a *author, next *program, _ Outcome) {
	s := a.lagging
	if s != nil && a.isRollback(next) && s.code == a.program.Parcels {
		a.lagging = nil
	}
	if a.oneIn(2) || s == nil || a.isRollback(next) {
		return
	}
	t := transition{s.code, next.Parcels, []*site{s}}
	intents := t.intents()
	a.platform.Arrange(Circumstances{Intents: intents})
	o, err := a.platform.PushLagging()
	a.require(err)
	if !a.countEdit(laggingCluster+" (risky)", o) {
		a.lagging = nil
		return
	}
	a.noteUnnamed("the push to the lagging cluster", intents, o)
	a.carry(t, o)
}

// writeTick declares a write whose number does not matter.
func writeTick(_ *author, _ *program, s *source) {
	s.method(rpc{name: Tick})
	s.codef(`feature(%s, (tx) => {
  tx.record(Noted, { part: "ticks", text: "" });
  return {};
});`, Tick)
}

// fillDisk acts once in a plan, because it needs two restarts.
func fillDisk(a *author) {
	if !a.hasFilledDisk {
		a.hasFilledDisk = true
		a.require(a.platform.Settle(func() error { return nil }))
		a.require(a.platform.ExhaustDisk())
		a.audit()
	}
}
