// The sequential specification against which Porcupine checks concurrent requests.

package model

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// Values are the balances of three accounts, or a counter in the first place.
type Values [3]int64

// Operation adds Change to the values. It is refused exactly if a value would become negative. A
// read has no change.
type Operation struct {
	Change  Values
	Outcome Outcome
	// Seen has the values after the operation, if the response contains them.
	Seen         *Values
	Began, Ended time.Time
}

// History has the operations on one set of values.
type History struct {
	Initial    Values
	Operations []Operation
}

// IsLinearizable rejects a history without a valid serial order.
func (h History) IsLinearizable() error {
	var operations []porcupine.Operation
	for _, operation := range h.Operations {
		origin := h.Operations[0].Began
		ended := int64(operation.Ended.Sub(origin))
		if operation.Outcome == Unknown {
			// An operation without an effect can then take its place after all others.
			ended = math.MaxInt64
		}
		operations = append(operations, porcupine.Operation{
			Input: operation, Call: int64(operation.Began.Sub(origin)), Return: ended,
		})
	}
	specification := porcupine.Model{Init: func() any { return h.Initial }, Step: applyOperation}
	result := porcupine.CheckOperationsTimeout(specification, operations, time.Minute)
	if result != porcupine.Ok {
		text, _ := json.Marshal(h)
		return fmt.Errorf("the verdict of Porcupine is %s for %s", result, text)
	}
	return nil
}

func applyOperation(state, input, _ any) (bool, any) {
	values := state.(Values)
	operation := input.(Operation)
	for i, change := range operation.Change {
		values[i] += change
	}
	if slices.Min(values[:]) < 0 {
		return operation.Outcome != Acknowledged, state
	}
	matches := operation.Seen == nil || *operation.Seen == values
	return operation.Outcome != Refused && matches, values
}
