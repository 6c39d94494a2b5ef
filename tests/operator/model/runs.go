// Rules for ended runs, and for the records of the provider.

package model

import (
	"fmt"
	"slices"
	"strings"
)

// Effects counts the idempotency keys under which the provider has executed each reference.
type Effects map[string]int

// Suffixes of references and counters.
const (
	Undone = ".undone"
	Backup = ".backup"
	Closed = ".closed"
)

// HappenOnce rejects a repeated effect, and a stored payment without its charge. It also rejects
// the charge of a backup card, because the provider reports each first charge as paid.
func (effects Effects) HappenOnce(state State) error {
	for reference, count := range effects {
		if count > 1 {
			return fmt.Errorf("the provider has executed %s %d times", reference, count)
		}
		if strings.HasSuffix(reference, Backup) {
			return fmt.Errorf("%s was charged although the first card had paid", reference)
		}
	}
	for row := range state {
		if row.Table == Payments && effects[row.Key] == 0 {
			return fmt.Errorf("the provider has no charge for %v", row)
		}
	}
	return nil
}

// Run is an ended run of the workflow Order.
type Run struct {
	ID, Tenant, Partner string
	Actions             []Action
	Inputs              []Input
	// Refusal is empty if the run has completed.
	Refusal  string
	Response struct {
		Decisions []Input
		Errors    []string
	}
}

// HasRightOutcome rejects a success of a failing program, and a failure without a cause.
func (r Run) HasRightOutcome() error {
	isCancelled := r.Refusal == "ABORTED" && slices.Contains(r.Inputs, Cancel)
	course := Interpret(r.Actions, r.Inputs)
	if !isCancelled && !course.IsWaiting && course.Fails != (r.Refusal != "") {
		return fmt.Errorf("wrong outcome of %+v", r)
	}
	return nil
}

// KeepsSignalOrder rejects decisions that differ from the order of the inputs.
func (r Run) KeepsSignalOrder() error {
	course := Interpret(r.Actions, r.Inputs)
	isComplete := r.Refusal == "" && !course.IsWaiting
	if isComplete && !slices.Equal(course.Decisions, r.Response.Decisions) {
		return fmt.Errorf("expected the decisions %v of %+v", course.Decisions, r)
	}
	return nil
}

// ObeysCancel rejects progress that needs a signal from after the cancel.
func (r Run) ObeysCancel(state State, effects Effects) error {
	course := Interpret(r.Actions, r.Inputs)
	if course.IsWaiting && r.Refusal == "" {
		return fmt.Errorf("the cancelled run has completed: %+v", r)
	}
	for i := course.Reached; i < len(r.Actions); i++ {
		if count, _ := r.effect(i, "", state, effects); count > 0 {
			return fmt.Errorf("the unreachable action %d took effect: %+v", i, r)
		}
	}
	return nil
}

// HasRightEffects rejects a missing or repeated effect or compensation.
func (r Run) HasRightEffects(state State, effects Effects) error {
	for i := range r.Actions {
		done, hasEffect := r.effect(i, "", state, effects)
		undone, _ := r.effect(i, Undone, state, effects)
		isRight := done == 1 && undone == 0
		if r.Refusal != "" {
			isRight = done <= 1 && undone == done
		}
		if hasEffect && !isRight {
			return fmt.Errorf("action %d has %d effects and %d undone: %+v", i, done, undone, r)
		}
	}
	return nil
}

// NamesErrors rejects a caught error whose text lacks the provider's status and reason.
func (r Run) NamesErrors() error {
	for _, text := range r.Response.Errors {
		if !strings.Contains(text, "402") && !strings.Contains(text, "declined") {
			return fmt.Errorf("a declined charge of %s has the text %q", r.ID, text)
		}
	}
	return nil
}

// IsClosed rejects a run that has not executed its finally block exactly once.
func (r Run) IsClosed(state State) error {
	if count := state[Row{r.Tenant, Counters, r.ID + Closed}]; count != 1 {
		return fmt.Errorf("the finally block ran %d times: %+v", count, r)
	}
	return nil
}

func (r Run) effect(i int, suffix string, state State, effects Effects) (int64, bool) {
	name := fmt.Sprintf("%s.%d%s", r.ID, i, suffix)
	switch r.Actions[i] {
	case Charge:
		return int64(effects[name]), true
	case Local:
		return state[Row{r.Tenant, Counters, name}], true
	case Remote:
		return state[Row{r.Partner, Counters, name}], true
	}
	return 0, false
}
