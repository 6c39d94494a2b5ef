// One open request of a curious user. It keeps each byte that arrives.

package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"onebox/operator/author/forms"
)

// silenceMax ends the wait for a message that need not come. A later one is missed, and no check
// fails because of that.
const silenceMax = time.Second

type feed struct {
	wire
	messages chan forms.Reception
	// calls is the open body of a stream of calls.
	calls    *io.PipeWriter
	hasBegun bool
	ctx      context.Context
	cancel   func()
}

// run passes each response to receive, until the body ends.
func (f *feed) run(send func() (*http.Response, error)) {
	defer close(f.messages)
	response, err := send()
	if err != nil {
		f.deliver(forms.Reception{Body: forms.Object{"error": err.Error()}})
		return
	}
	defer response.Body.Close()
	var received strings.Builder
	response.Header.Write(&received)
	reader := bufio.NewReader(io.TeeReader(response.Body, &received))
	read := f.read
	if response.StatusCode != http.StatusOK {
		read = readJSON
	}
	for {
		status, body := read(response, reader)
		response.Trailer.Write(&received)
		r := forms.Reception{Status: status, Body: body, Header: response.Header,
			Bytes: received.String()}
		if !f.deliver(r) || status != http.StatusOK {
			return
		}
	}
}

func (f *feed) deliver(r forms.Reception) (isOpen bool) {
	select {
	case f.messages <- r:
		return true
	case <-f.ctx.Done():
		return false
	}
}

func (f *feed) receive(patience time.Duration) (r forms.Reception) {
	select {
	case r = <-f.messages:
	case <-time.After(patience):
	}
	return r
}

func (f *feed) Next() forms.Reception {
	if f.hasBegun && f.calls != nil {
		go f.calls.Write(f.body)
	}
	f.hasBegun = true
	return f.receive(silenceMax)
}

func (f *feed) Close() {
	f.cancel()
	if f.calls != nil {
		f.calls.Close()
	}
}
