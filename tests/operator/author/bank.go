// The endpoint that receives the calls with personal fields. It listens on loopback.

package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"

	"onebox/operator/author/forms"
)

// bank executes each idempotency key once, and repeats its first response for a known key.
type bank struct {
	*httptest.Server

	mutex    sync.Mutex
	keys     map[string]forms.Debit
	executed map[forms.Debit]int
	delay    forms.Delay
	// released is nil unless a delay is in force. delayed counts its attempts.
	released chan struct{}
	delayed  int
}

func newBank() *bank {
	b := &bank{keys: map[string]forms.Debit{}, executed: map[forms.Debit]int{}}
	b.Server = httptest.NewServer(http.HandlerFunc(b.serve))
	return b
}

func (b *bank) serve(response http.ResponseWriter, request *http.Request) {
	var debit forms.Debit
	if json.NewDecoder(request.Body).Decode(&debit) != nil {
		http.Error(response, "the body is incomplete", http.StatusRequestTimeout)
		return
	}
	first, released := b.admit(request.Header.Get("Idempotency-Key"), debit)
	if first == nil {
		http.Error(response, "too many requests", http.StatusTooManyRequests)
		return
	}
	if released != nil {
		select {
		case <-released:
		case <-request.Context().Done():
		}
	}
	response.Header().Set("Content-Type", "application/json")
	if first.IsDeclined() {
		response.WriteHeader(http.StatusPaymentRequired)
	}
	fmt.Fprint(response, receipt(*first))
}

func receipt(debit forms.Debit) string {
	text, _ := json.Marshal(forms.Object{"code": debit.Code(), "holder": debit.Contact})
	return string(text)
}

// receiptOf returns the response to the first request with a key.
func (b *bank) receiptOf(key string) (text string, isKnown bool) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	debit, isKnown := b.keys[key]
	return receipt(debit), isKnown
}

// admit returns no debit for a throttled attempt, and a channel for one whose response must wait.
func (b *bank) admit(key string, debit forms.Debit) (first *forms.Debit, released chan struct{}) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.released != nil && (b.delay.Contact == "" || b.delay.Contact == debit.Contact) {
		b.delayed++
		if b.delay.Throttles {
			return nil, nil
		}
		released = b.released
	}
	if _, isKnown := b.keys[key]; !isKnown {
		b.keys[key] = debit
		b.executed[debit]++
	}
	debit = b.keys[key]
	return &debit, released
}

func (b *bank) DelayDebits(delay forms.Delay) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.delay = delay
	b.delayed = 0
	b.released = make(chan struct{})
}

func (b *bank) HasDelayedDebit() bool {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return b.delayed > 0
}

func (b *bank) ReleaseDebits() {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.released != nil {
		close(b.released)
		b.released = nil
	}
}

func (b *bank) Debits() map[forms.Debit]int {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return maps.Clone(b.executed)
}
