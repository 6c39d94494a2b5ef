// The meaning of the random programs that the workflow Order interprets.

package model

import (
	"slices"
)

// Action is one instruction of a program.
type Action string

// The actions. service/source/orders.ts implements them.
const (
	Charge  Action = "charge"  // charges a card, and refunds it after a failure
	Decline Action = "decline" // catches the error of a declined charge
	Stray   Action = "stray"   // begins a declined charge, and never awaits it
	Local   Action = "local"   // calls the run's tenant, with a compensation
	Remote  Action = "remote"  // calls another tenant, with a compensation
	Sleep   Action = "sleep"   // waits briefly, so that inputs queue up
	Clock   Action = "clock"   // reads the time in a loop
	Decide  Action = "decide"  // waits for the first of both signals
	Confirm Action = "confirm" // waits for an approval, with a distant deadline
	Fail    Action = "fail"    // refuses
)

// Input is a signal or a cancel.
type Input string

// The inputs.
const (
	Approve Input = "approve"
	Reject  Input = "reject"
	Cancel  Input = "cancel"
)

// Course is the furthest progress that the inputs before a cancel allow.
type Course struct {
	// Reached is the number of actions that can finish.
	Reached   int
	Decisions []Input
	IsWaiting bool
	Fails     bool
}

// Interpret executes a program with inputs in the order of the log.
func Interpret(actions []Action, inputs []Input) (course Course) {
	signals := slices.Clone(inputs)
	if cancel := slices.Index(signals, Cancel); cancel >= 0 {
		signals = signals[:cancel]
	}
	for _, action := range actions {
		switch action {
		case Decide, Confirm:
			next := slices.IndexFunc(signals, func(signal Input) bool {
				return action == Decide || signal == Approve
			})
			if next < 0 {
				course.IsWaiting = true
				return course
			}
			course.Decisions = append(course.Decisions, signals[next])
			signals = slices.Delete(signals, next, next+1)
		case Stray:
			course.Fails = true
		case Fail:
			course.Fails = true
			return course
		}
		course.Reached++
	}
	return course
}
