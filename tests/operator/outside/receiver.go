// The receiver of webhooks.

package outside

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"

	"onebox/operator/model"
)

// Receiver records the events that it accepts.
type Receiver struct {
	*httptest.Server
	// IsRejecting makes the receiver reject all events.
	IsRejecting atomic.Bool

	mutex  sync.Mutex
	events map[string][]model.Event
}

// NewReceiver starts a receiver.
func NewReceiver() *Receiver {
	r := &Receiver{events: map[string][]model.Event{}}
	r.Server = httptest.NewServer(http.HandlerFunc(r.serve))
	return r
}

// Events returns the events of a tenant in the order of their arrival, with repetitions.
func (r *Receiver) Events(tenant string) []model.Event {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return slices.Clone(r.events[tenant])
}

func (r *Receiver) serve(response http.ResponseWriter, request *http.Request) {
	var event model.Event
	if json.NewDecoder(request.Body).Decode(&event) != nil || r.IsRejecting.Load() {
		response.WriteHeader(http.StatusBadRequest)
		return
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.events[event.Subject] = append(r.events[event.Subject], event)
}
