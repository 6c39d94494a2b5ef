// Package model decides whether observations are correct. It performs no I/O, and shares no code
// with onebox. This file compares the writes of clients with the stored rows.
package model

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Outcome is the result of a request as its client knows it.
type Outcome int

// A request with an unknown outcome may or may not have taken effect.
const (
	Unknown Outcome = iota
	Acknowledged
	Refused
)

// WritePrefix begins the key of each row that a Write describes.
const WritePrefix = "w-"

// Row identifies a stored row.
type Row struct{ Tenant, Table, Key string }

// State reduces each row to one number, such as an amount or a count.
type State map[Row]int64

// Write is a request that creates one row with a unique key.
type Write struct {
	Row
	Value int64
	// From and To are the accounts of a transfer. To is the receiving tenant of a sent transfer.
	From, To string
	// IsDeferred marks a row that a timer, a message or a workflow writes after the response.
	IsDeferred bool
	Outcome    Outcome
	AnsweredAt time.Time
}

// Writes is the record of all clients.
type Writes []Write

// Until returns the writes as a copy of that moment must have them: later ones are optional.
func (writes Writes) Until(moment time.Time) Writes {
	writes = slices.Clone(writes)
	for i, write := range writes {
		if write.Outcome == Acknowledged && !write.AnsweredAt.Before(moment) {
			writes[i].Outcome = Unknown
		}
	}
	return writes
}

// Survive rejects lost, repeated, refused and invented writes. Deferred work may be incomplete.
func (writes Writes) Survive(state State) error {
	known := map[Row]bool{}
	for _, write := range writes {
		known[write.Row] = true
		value, exists := state[write.Row]
		switch {
		case exists && write.Outcome == Refused:
			return fmt.Errorf("the refused write %v took effect", write.Row)
		case value > write.Value, exists && !write.IsDeferred && value != write.Value:
			return fmt.Errorf("%v has the value %d instead of %d", write.Row, value, write.Value)
		case !exists && !write.IsDeferred && write.Outcome == Acknowledged:
			return fmt.Errorf("%v, acknowledged at %v, is lost", write.Row, write.AnsweredAt.UTC())
		}
	}
	for row := range state {
		if strings.HasPrefix(row.Key, WritePrefix) && row.Table != Received && !known[row] {
			return fmt.Errorf("no client has written %v", row)
		}
	}
	return nil
}

// AreComplete rejects deferred work that has not ended.
func (writes Writes) AreComplete(state State) error {
	for _, write := range writes {
		value, exists := state[write.Row]
		if write.IsDeferred && (exists || write.Outcome == Acknowledged) && value < write.Value {
			return fmt.Errorf("the work for %v is at %d of %d", write.Row, value, write.Value)
		}
		if write.Table == Sent && exists && state[Row{write.To, Received, write.Key}] == 0 {
			return fmt.Errorf("%v has not arrived at %s", write.Row, write.To)
		}
	}
	return nil
}

// Equals rejects a copy with other rows.
func (state State) Equals(other State) error {
	for row, value := range state {
		if copied, exists := other[row]; !exists || copied != value {
			return fmt.Errorf("%v is %d, but the copy has %d or lacks it", row, value, copied)
		}
	}
	if len(other) > len(state) {
		return fmt.Errorf("the copy has %d further rows", len(other)-len(state))
	}
	return nil
}
