// The payment provider of the part `books`. It listens on loopback, and outlives each restore.

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"time"

	"onebox/operator/author/forms"
)

const (
	processorKeyRetention = 24 * time.Hour
	responseDelay         = 120 * time.Millisecond
	// A processor that is down rejects this many attempts, and lets later ones hang. More
	// rejections would lengthen the delay of the retry that follows the release.
	rejectionsMax = 2
)

// processor executes each idempotency key once, and rejects another request under a known key.
type processor struct {
	server *httptest.Server

	mutex      sync.Mutex
	now        time.Time
	books      map[string]forms.Payment
	treatments map[string]forms.Treatment
	// released has a channel for each order with an obstacle, which its release closes.
	released map[string]chan struct{}
	// retained has the orders whose keys never expire.
	retained   map[string]bool
	keys       map[string]*processorKey
	sharedKeys []string
	log        []string
}

// processorKey is the memory of one idempotency key.
type processorKey struct {
	reference string
	attempts  int
	// hanging counts the attempts that wait for a release.
	hanging int
	// request is empty until the call is executed.
	request    string
	executedAt time.Time
	response   processorResponse
}

type processorResponse struct {
	status int
	body   forms.Object
}

// processorCall is one attempt. text has its path and its body.
type processorCall struct {
	Reference string
	Cents     int
	key, text string
	isRefund  bool
}

func newProcessor() *processor {
	p := &processor{books: map[string]forms.Payment{}, treatments: map[string]forms.Treatment{},
		released: map[string]chan struct{}{}, retained: map[string]bool{},
		keys: map[string]*processorKey{}}
	p.server = httptest.NewServer(http.HandlerFunc(p.serve))
	return p
}

func (p *processor) serve(writer http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	call := processorCall{key: request.Header.Get("Idempotency-Key"),
		text: request.URL.Path + " " + string(body), isRefund: request.URL.Path == "/refunds"}
	if err != nil || json.Unmarshal(body, &call) != nil {
		http.Error(writer, "the body is incomplete", http.StatusRequestTimeout)
		return
	}
	obstacle, attempt := p.admit(call)
	if obstacle == forms.IsDown && (attempt <= rejectionsMax || !p.hang(call, request)) {
		http.Error(writer, "the processor is down", http.StatusServiceUnavailable)
		return
	}
	response := p.execute(call)
	switch {
	case obstacle == forms.HoldsResponse:
		p.hang(call, request)
	case obstacle == forms.DelaysResponse:
		time.Sleep(responseDelay)
	case obstacle == forms.DropsResponse && attempt == 1:
		panic(http.ErrAbortHandler)
	}
	writer.Header().Set("Content-Type", "application/json")
	writer.WriteHeader(response.status)
	json.NewEncoder(writer).Encode(response.body)
}

// admit returns the obstacle of an attempt, and its number.
func (p *processor) admit(call processorCall) (obstacle string, attempt int) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	key := p.keys[call.key]
	if key == nil {
		key = &processorKey{reference: call.Reference}
		p.keys[call.key] = key
	}
	key.attempts++
	shared := fmt.Sprint(call.key, " of ", key.reference, " and ", call.Reference)
	isShared := forms.OrderOf(key.reference) != forms.OrderOf(call.Reference)
	if isShared && !slices.Contains(p.sharedKeys, shared) {
		p.sharedKeys = append(p.sharedKeys, shared)
	}
	if t := p.treatments[call.Reference]; t.ObstructsRefund == call.isRefund {
		obstacle = t.Obstacle
	}
	return obstacle, key.attempts
}

// hang waits for the release of the call's order. It returns false if the node has given up first.
func (p *processor) hang(call processorCall, request *http.Request) bool {
	p.mutex.Lock()
	key := p.keys[call.key]
	released := p.released[forms.OrderOf(call.Reference)]
	key.hanging++
	p.mutex.Unlock()
	select {
	case <-released:
	case <-request.Context().Done():
	}
	p.mutex.Lock()
	defer p.mutex.Unlock()
	key.hanging--
	return request.Context().Err() == nil
}

func (p *processor) execute(call processorCall) processorResponse {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	key := p.keys[call.key]
	isExpired := p.now.Sub(key.executedAt) >= processorKeyRetention &&
		!p.retained[forms.OrderOf(call.Reference)]
	response := key.response
	verb := "repeats"
	if key.request == "" || isExpired {
		key.request = call.text
		key.executedAt = p.now
		key.response = p.book(call)
		response = key.response
		verb = "executes"
	} else if key.request != call.text {
		// Providers differ in this status.
		status := []int{http.StatusBadRequest, http.StatusUnprocessableEntity}[call.Cents%2]
		response = processorResponse{status, forms.Object{"error": "the key has another body"}}
		verb = "rejects"
	}
	p.log = append(p.log, fmt.Sprintf("the processor %s %s with the key %s: %d %v", verb,
		strings.TrimSpace(call.text), call.key, response.status, response.body))
	return response
}

// book lets the refund of a payment without a charge succeed, and change nothing.
func (p *processor) book(call processorCall) processorResponse {
	payment := p.books[call.Reference]
	response := processorResponse{http.StatusOK, forms.Object{"id": call.Reference}}
	switch outcome := p.treatments[call.Reference].Outcome; {
	case call.isRefund:
		payment.Refunds += min(1, payment.Charges)
	case outcome == forms.Declines:
		response = processorResponse{http.StatusPaymentRequired, forms.Object{"error": "no funds"}}
	case outcome == forms.StaysPending:
		response.body["status"] = "pending"
	default:
		payment.Charges++
		payment.Cents = call.Cents
		response.body["status"] = "paid"
	}
	p.books[call.Reference] = payment
	return response
}

func (p *processor) treat(reference string, t forms.Treatment) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.treatments[reference] = t
	if order := forms.OrderOf(reference); p.released[order] == nil {
		p.released[order] = make(chan struct{})
	}
}

func (p *processor) release(order string) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	for reference, t := range p.treatments {
		if forms.OrderOf(reference) == order {
			p.treatments[reference] = forms.Treatment{Outcome: t.Outcome}
		}
	}
	close(p.released[order])
}

func (p *processor) retainKeys(order string) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.retained[order] = true
}

func (p *processor) setClock(now time.Time) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.now = now
}

// lookUp returns the payment of a key, and whether an attempt with that key waits for a release.
func (p *processor) lookUp(name string) (reference string, isHeld bool) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	key := p.keys[name]
	if key == nil {
		return "", false
	}
	return key.reference, key.hanging > 0 && p.treatments[key.reference].Obstacle != ""
}

// survey returns the part of a survey that the processor knows.
func (p *processor) survey() forms.Survey {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	return forms.Survey{Books: maps.Clone(p.books), SharedKeys: slices.Clone(p.sharedKeys)}
}

// takeLog returns the lines since its last call.
func (p *processor) takeLog() (lines []string) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	lines, p.log = p.log, nil
	return lines
}
