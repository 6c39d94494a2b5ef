// Rules for the rows and events that readers receive.

package model

import (
	"fmt"
)

// Note is a row with an owner. Each further field is empty, or holds the name under which the
// service has written it.
type Note map[string]string

// ArePrivate rejects the notes of other users and tenants. No version shows them to a customer.
func ArePrivate(notes []Note, tenant, user string) error {
	for _, note := range notes {
		// In a service with logins, the caller of the API key "ann" is "key:ann".
		if note["owner"] != user && note["owner"] != "key:"+user || note["shop"] != tenant {
			return fmt.Errorf("%s of %s has received %v", user, tenant, note)
		}
	}
	return nil
}

// KeepMeaning rejects a value that appears in another field than it was written to.
func KeepMeaning(notes []Note) error {
	for _, note := range notes {
		for field, value := range note {
			isCommon := field == "id" || field == "owner" || field == "shop"
			if !isCommon && value != "" && value != field {
				return fmt.Errorf("the stored %s of %s is served as %s", value, note["id"], field)
			}
		}
	}
	return nil
}

// Event is the part of a CloudEvent that identifies it and its row.
type Event struct {
	Subject  string
	Sequence int64 `json:",string"`
	Data     struct{ ID, Name any }
}

// HaveNoGaps rejects events whose numbers are not consecutive.
func HaveNoGaps(events []Event) error {
	for i := 1; i < len(events); i++ {
		if events[i].Sequence != events[i-1].Sequence+1 {
			return fmt.Errorf("the event %v follows %v", events[i], events[i-1])
		}
	}
	return nil
}

// AreOrdered rejects an event whose first delivery follows that of a later event.
func AreOrdered(events []Event) error {
	seen := map[int64]bool{}
	var newest int64
	for _, event := range events {
		if !seen[event.Sequence] && event.Sequence < newest {
			return fmt.Errorf("the event %v first arrived after number %d", event, newest)
		}
		seen[event.Sequence] = true
		newest = max(newest, event.Sequence)
	}
	return nil
}

// Cover rejects events that lack a stored row of a table.
func Cover(events []Event, state State, tenant, table string) error {
	keys := map[string]bool{}
	for _, event := range events {
		keys[fmt.Sprint(event.Data.ID)] = true
		keys[fmt.Sprint(event.Data.Name)] = true
	}
	for row := range state {
		if row.Tenant == tenant && row.Table == table && !keys[row.Key] {
			return fmt.Errorf("the event of %v is not among %d events", row, len(events))
		}
	}
	return nil
}
