// Double-entry bookkeeping over the transfers that clients have requested.

package model

import (
	"fmt"
)

// The tables of the services.
const (
	Accounts  = "accounts"
	Transfers = "transfers"
	Sent      = "sent_transfers"
	Received  = "received_transfers"
	Counters  = "counters"
	Payments  = "payments"
	Notes     = "notes"
)

// Inbox is the account that receives the transfers from other tenants.
const Inbox = "inbox"

// Balance rejects a balance that differs from the sum of its transfers, and a receipt without its
// send. Money may be in flight.
func (writes Writes) Balance(state State) error {
	balances := State{}
	for _, write := range writes {
		_, exists := state[write.Row]
		if exists && write.From != "" {
			balances[Row{write.Tenant, Accounts, write.From}] -= write.Value
		}
		if exists && write.Table == Transfers {
			balances[Row{write.Tenant, Accounts, write.To}] += write.Value
		}
		if _, hasArrived := state[Row{write.To, Received, write.Key}]; hasArrived {
			if !exists {
				return fmt.Errorf("%s has received %v, which was never sent", write.To, write.Row)
			}
			balances[Row{write.To, Accounts, Inbox}] += write.Value
		}
	}
	for _, rows := range []State{state, balances} {
		for row := range rows {
			if row.Table == Accounts && state[row] != balances[row] {
				return fmt.Errorf("%v has %d, but its transfers add up to %d",
					row, state[row], balances[row])
			}
		}
	}
	return nil
}
