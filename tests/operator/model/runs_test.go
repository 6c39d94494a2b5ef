// The checkers of runs and of the provider accept a right observation, and reject wrong ones.

package model

import (
	"testing"
)

func ended(refusal string, inputs []Input, actions ...Action) Run {
	return Run{ID: "o", Tenant: "t", Partner: "u", Refusal: refusal, Inputs: inputs, Actions: actions}
}

func TestProvider(t *testing.T) {
	paid := State{{"t", Payments, "w-1"}: 5}
	check(t, cases{"one charge": Effects{"w-1": 1}.HappenOnce(paid)}, cases{
		"two charges":   Effects{"w-1": 2}.HappenOnce(paid),
		"no charge":     Effects{}.HappenOnce(paid),
		"a second card": Effects{"o.0": 1, "o.0.backup": 1}.HappenOnce(nil),
	})
}

func TestInputs(t *testing.T) {
	early := []Input{Cancel, Approve}
	late := []Input{Approve, Cancel}
	decided := func(decisions ...Input) error {
		run := ended("", []Input{Reject, Approve, Approve}, Confirm, Decide)
		run.Response.Decisions = decisions
		return run.KeepsSignalOrder()
	}
	charged := Effects{"o.1": 1}
	check(t, cases{
		"the oldest signal": decided(Approve, Reject),
		"a late cancel":     ended("", late, Confirm, Charge).ObeysCancel(nil, charged),
		"a cancelled run":   ended("ABORTED", late, Confirm, Charge).HasRightOutcome(),
	}, cases{
		"a later signal":       decided(Approve, Approve),
		"an ignored cancel":    ended("", early, Confirm).ObeysCancel(nil, nil),
		"an overtaken cancel":  ended("ABORTED", early, Confirm, Charge).ObeysCancel(nil, charged),
		"a groundless failure": ended("ABORTED", nil, Charge).HasRightOutcome(),
		"a hidden failure":     ended("", nil, Stray).HasRightOutcome(),
	})
}

func TestEffects(t *testing.T) {
	failed := ended("FAILED_PRECONDITION", nil, Remote, Fail)
	undoneIn := func(tenant string) State {
		return State{{"u", Counters, "o.0"}: 1, {tenant, Counters, "o.0.undone"}: 1}
	}
	caught := func(text string) error {
		var run Run
		run.Response.Errors = []string{text}
		return run.NamesErrors()
	}
	check(t, cases{
		"a compensation": failed.HasRightEffects(undoneIn("u"), nil),
		"a named error":  caught("http.402"),
		"a closed run":   failed.IsClosed(State{{"t", Counters, "o.closed"}: 1}),
	}, cases{
		"a misdirected compensation": failed.HasRightEffects(undoneIn("t"), nil),
		"a compensated success":      ended("", nil, Remote).HasRightEffects(undoneIn("u"), nil),
		"a success without a charge": ended("", nil, Charge).HasRightEffects(nil, nil),
		"an error without text":      caught("[object Object]"),
		"a skipped finally block":    failed.IsClosed(nil),
	})
}
