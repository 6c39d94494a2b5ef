// Package outside has the systems that a service calls. They listen on loopback, and keep their
// own records. This file is the payment provider.
package outside

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"

	"onebox/operator/model"
)

// Provider executes each idempotency key once, and declines the card "declined".
type Provider struct {
	*httptest.Server
	// IsFailing makes the provider return an error after it has executed a call.
	IsFailing atomic.Bool
	// DelaysMails does the same only for mails.
	DelaysMails atomic.Bool

	mutex   sync.Mutex
	keys    map[string]string
	effects model.Effects
	// mails has the name in each mail, by its member and its idempotency key.
	mails map[string]map[string]string
}

// NewProvider starts a provider.
func NewProvider() *Provider {
	p := &Provider{keys: map[string]string{}, effects: model.Effects{},
		mails: map[string]map[string]string{}}
	p.Server = httptest.NewServer(http.HandlerFunc(p.serve))
	return p
}

// Effects returns the executed charges and refunds.
func (p *Provider) Effects() model.Effects {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	return maps.Clone(p.effects)
}

// Mails returns the name in each mail to a member.
func (p *Provider) Mails(member string) []string {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	return slices.Collect(maps.Values(p.mails[member]))
}

func (p *Provider) serveMail(response http.ResponseWriter, request *http.Request, member string) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.mails[member] == nil {
		p.mails[member] = map[string]string{}
	}
	p.mails[member][request.Header.Get("Idempotency-Key")] = request.FormValue("name")
	if p.IsFailing.Load() || p.DelaysMails.Load() {
		response.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	response.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(response, `{"id": %q, "paid": true}`, member)
}

func (p *Provider) serve(response http.ResponseWriter, request *http.Request) {
	if member := request.FormValue("member"); member != "" {
		p.serveMail(response, request, member)
		return
	}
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
