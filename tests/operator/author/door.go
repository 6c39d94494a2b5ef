// The tenants and keys of curious users, and their requests in each protocol.

package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"onebox/operator/author/forms"
	"onebox/operator/cluster"
	"onebox/operator/report"
)

const serviceName = "shop.v1.Shop"

// newHTTP2Client speaks HTTP/2 without TLS, which gRPC and an open request body need.
func newHTTP2Client() *http.Client {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	return &http.Client{Transport: &http.Transport{Protocols: &protocols}}
}

func (e *execution) Tenant() string { return e.tenant }

func (e *execution) AddTenant(name string) error {
	body := forms.Object{"name": name, "partition": 0}
	return e.Send(cluster.Request{Path: "/onebox/v1/tenants", Body: body}).Err()
}

func (e *execution) CreateKey(name, tenant string, roles []string) (string, error) {
	arguments := []any{name, "--tenant", tenant, "--at", e.node.Data()}
	for _, role := range roles {
		arguments = append(arguments, "--role", role)
	}
	e.narrate("$ keys create %v", arguments)
	result := e.Run("keys create", arguments...)
	return result.Out, result.Err
}

// RevokeKey takes a token of the form ob_ID_SECRET.
func (e *execution) RevokeKey(token string) error {
	return e.operate("keys revoke", strings.Split(token, "_")[1], "--at", e.node.Data())
}

func (e *execution) Visit(v forms.Visit) (r forms.Reception, err error) {
	report.Await(e.Report.Patience, func() error {
		f := e.open(v)
		defer f.Close()
		r = f.receive(e.Report.Patience)
		isTemporary := cluster.Reply{Status: r.Status}.IsTemporary()
		return report.Expect(!isTemporary || !e.node.IsRunning(), "%v", r)
	})
	e.narrate("%v\n  -> %v", v, r)
	return r, v.Judge(r)
}

func (e *execution) Follow(v forms.Visit) forms.Feed {
	e.narrate("%v, and keeps it open", v)
	return e.open(v)
}

// open sends a request. A stream of calls gets its first call, and stays open.
func (e *execution) open(v forms.Visit) *feed {
	w, err := e.encode(v)
	ctx, cancel := context.WithCancel(context.Background())
	f := &feed{wire: w, messages: make(chan forms.Reception), ctx: ctx, cancel: cancel}
	var body io.Reader = bytes.NewReader(w.body)
	if v.Protocol.IsStream() {
		var later *io.PipeReader
		later, f.calls = io.Pipe()
		body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(body, later), later}
	}
	request, invalid := http.NewRequestWithContext(ctx, w.verb, e.node.URL()+w.path, body)
	if invalid != nil {
		panic(invalid)
	}
	headers := map[string]string{"Content-Type": w.contentType, "Onebox-Tenant": v.Tenant,
		"Idempotency-Key": v.Key, "X-Request-Id": v.Trace}
	if v.Token != "" {
		headers["Authorization"] = "Bearer " + v.Token
	}
	if v.Protocol.IsStream() {
		headers["Onebox-Tenant"], headers["Idempotency-Key"] = v.Home, ""
	}
	if v.Protocol.IsWatch() {
		headers["Accept"] = "text/event-stream"
	}
	for name, value := range headers {
		if value != "" {
			request.Header.Set(name, value)
		}
	}
	go f.run(func() (*http.Response, error) {
		if err != nil {
			return nil, err
		}
		return e.client.Do(request)
	})
	return f
}

// wire is a request in one protocol, with the reader of its responses.
type wire struct {
	verb, path, contentType string
	body                    []byte
	// read returns the next response in the body of a success, or the status 0 at its end.
	read func(*http.Response, *bufio.Reader) (status int, body forms.Object)
}

func (e *execution) encode(v forms.Visit) (wire, error) {
	w := wire{verb: http.MethodPost, path: "/v1/" + v.Method, contentType: "application/json",
		read: readJSON}
	w.body, _ = json.Marshal(v.Request)
	if v.UsesGet() {
		query := url.Values{}
		for name, value := range v.Request {
			query.Set(name, fmt.Sprint(value))
		}
		w = wire{verb: http.MethodGet, path: w.path + "?" + query.Encode(), read: readJSON}
	}
	switch v.Protocol {
	case forms.Route:
	case forms.GeneralPath:
		w.path = "/onebox/v1/calls/" + serviceName + "/" + v.Method
	case forms.Path:
		if w.verb, w.path, _ = strings.Cut(v.Method, " "); !v.IsGet {
			w.body = []byte("{}")
		}
	case forms.Watch:
		w.read = readEvent
	case forms.Watches:
		w.path, w.read = "/onebox/v1/watches?path="+url.QueryEscape(w.path), readEvent
	case forms.JSONStream:
		line, _ := json.Marshal(forms.Object{"method": v.Method, "request": v.Request,
			"idempotencyKey": v.Key, "tenant": v.Tenant})
		w = wire{w.verb, "/onebox/v1/calls", "application/x-ndjson", append(line, '\n'), readLine}
	case forms.GRPC, forms.GRPCStream:
		return e.encodeGRPC(v)
	}
	return w, nil
}

func readJSON(response *http.Response, reader *bufio.Reader) (status int, body forms.Object) {
	text, err := io.ReadAll(reader)
	if err != nil {
		return 0, nil
	}
	json.Unmarshal(text, &body)
	return response.StatusCode, body
}

// statusIn returns the status of a problem, and 200 for any other body.
func statusIn(body forms.Object) int {
	status, _ := body["status"].(float64)
	return cmp.Or(int(status), http.StatusOK)
}

func readLine(_ *http.Response, reader *bufio.Reader) (int, forms.Object) {
	text, err := reader.ReadBytes('\n')
	var line struct{ Response, Error, End forms.Object }
	if err != nil || json.Unmarshal(text, &line) != nil {
		return 0, nil
	}
	for _, problem := range []forms.Object{line.Error, line.End} {
		if problem != nil {
			return statusIn(problem), problem
		}
	}
	return http.StatusOK, line.Response
}

func readEvent(_ *http.Response, reader *bufio.Reader) (status int, body forms.Object) {
	for isWaiting := false; ; {
		line, err := reader.ReadString('\n')
		if err != nil {
			return 0, nil
		}
		if data, isData := strings.CutPrefix(line, "data:"); isData && !isWaiting {
			json.Unmarshal([]byte(data), &body)
			return statusIn(body), body
		}
		isWaiting = line != "\n" && (isWaiting || line == "event: waiting\n")
	}
}
