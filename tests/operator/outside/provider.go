// Package outside has the systems that a service calls. They listen on loopback, and keep their
// own records. This file is the payment provider.
package outside

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"

	"onebox/operator/model"
)

// Provider executes each idempotency key once, and declines the card "declined".
type Provider struct {
	*httptest.Server
	// IsFailing makes the provider return an error after it has executed a call.
	IsFailing atomic.Bool

	mutex   sync.Mutex
	keys    map[string]string
	effects model.Effects
}

// NewProvider starts a provider.
func NewProvider() *Provider {
	p := &Provider{keys: map[string]string{}, effects: model.Effects{}}
	p.Server = httptest.NewServer(http.HandlerFunc(p.serve))
	return p
}

// Effects returns the executed charges and refunds.
func (p *Provider) Effects() model.Effects {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	return maps.Clone(p.effects)
}

func (p *Provider) serve(response http.ResponseWriter, request *http.Request) {
	reference := request.FormValue("card")
	switch {
	case reference == "":
		http.Error(response, "the body is incomplete", http.StatusRequestTimeout)
		return
	case reference == "declined":
		http.Error(response, `{"error": "declined"}`, http.StatusPaymentRequired)
		return
	case request.URL.Path == "/v1/refunds":
		reference += model.Undone
	}
	id := p.execute(request.Header.Get("Idempotency-Key"), reference)
	if p.IsFailing.Load() {
		response.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	response.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(response, `{"id": %q, "paid": true}`, id)
}

func (p *Provider) execute(key, reference string) string {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.keys[key] == "" {
		p.keys[key] = reference
		p.effects[reference]++
	}
	return p.keys[key]
}
