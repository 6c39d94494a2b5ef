// Brings the open orders to their ends, and compares the runs with the model.

package load

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"

	"onebox/operator/model"
	"onebox/operator/report"
)

// RunStatus is a run as the admin API shows it.
type RunStatus struct {
	State, Problem, Refusal string
	Response                json.RawMessage
}

// Timer is a timer as the admin API shows it.
type Timer struct {
	ID, Error string
	Run       json.Number
	Data      json.RawMessage
}

// Status returns the status of a run.
func (l *Load) Status(tenant, run string) (status RunStatus, err error) {
	err = l.cluster.Admin(tenant, "workflows?run="+run, &status)
	return status, err
}

// Timers returns all timers of a tenant.
func (l *Load) Timers(tenant string) (timers []Timer, err error) {
	for route := "timers"; ; {
		var page struct {
			Timers []Timer
			Next   string
		}
		err := l.cluster.Admin(tenant, route, &page)
		if timers = append(timers, page.Timers...); err != nil || page.Next == "" {
			return timers, err
		}
		route = "timers?from=" + url.QueryEscape(page.Next)
	}
}

// endOrders sends the remaining inputs, and returns the runs that have ended by themselves.
func (l *Load) endOrders() (runs []model.Run) {
	if len(l.orders) > 0 {
		l.report.Eventually(report.NoTimersLeft, l.noTimersLeft)
	}
	for _, o := range l.orders {
		l.steer(context.Background(), o, len(o.Inputs))
	}
	for _, o := range l.orders {
		if !o.isUncertain && l.awaitEnd(o) {
			runs = append(runs, o.Run)
		}
	}
	l.orders = nil
	return runs
}

// noTimersLeft allows one timer for each run: that of its current wait, or of its expiry.
func (l *Load) noTimersLeft() error {
	for _, tenant := range Tenants {
		timers, err := l.Timers(tenant)
		if err != nil {
			return err
		}
		seen := map[json.Number]bool{}
		for _, timer := range timers {
			if timer.Run != "" && seen[timer.Run] {
				return fmt.Errorf("run %s of %s has several timers", timer.Run, tenant)
			}
			seen[timer.Run] = true
		}
	}
	return nil
}

func (l *Load) awaitEnd(o *order) bool {
	var status RunStatus
	expect := func(fact bool) error {
		return report.Expect(fact, "run %s is %s (%s): %+v",
			o.number, status.State, status.Problem, o.Run)
	}
	l.report.Eventually(report.RunsEnd, func() (err error) {
		status, err = l.Status(o.Tenant, o.number)
		return cmp.Or(err, expect(status.State != "running" && status.State != "compensating"))
	})
	if status.State == "completed" || status.State == "failed" {
		o.Refusal = status.Refusal
		json.Unmarshal(status.Response, &o.Response)
		return true
	}
	// A failed step that nobody awaits is a bug of the program, which may park its run.
	l.report.Check(report.RunsEnd, expect(slices.Contains(o.Actions, model.Stray)))
	// The journal of the plan then shows what the run waits for.
	l.cluster.Run("workflows show", o.number, "--tenant", o.Tenant)
	l.cluster.Run("workflows abandon", o.number, "--tenant", o.Tenant)
	return false
}

func (l *Load) auditRuns(runs []model.Run, state model.State) {
	effects := l.Provider.Effects()
	l.report.Check(report.ProviderOnce, effects.HappenOnce(state))
	for _, run := range runs {
		l.report.Check(report.RunOutcome, run.HasRightOutcome())
		l.report.Check(report.SignalOrder, run.KeepsSignalOrder())
		l.report.Check(report.CancelHolds, run.ObeysCancel(state, effects))
		l.report.Check(report.RunEffects, run.HasRightEffects(state, effects))
		l.report.Check(report.ErrorsHaveText, run.NamesErrors())
		l.report.Check(report.FinallyRuns, run.IsClosed(state))
	}
}
