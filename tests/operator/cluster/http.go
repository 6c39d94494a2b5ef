// Single HTTP requests and watches.

package cluster

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"onebox/operator/report"
)

var client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

// Object is a JSON object.
type Object = map[string]any

// Request is a POST if it has a body, and otherwise a GET.
type Request struct {
	// To is any node or gateway node by default.
	To           *Machine
	Tenant, Path string
	Body         Object
	// Token is that of the administrator by default.
	Token   string
	Key     string
	IsStale bool
	// Headers replace the usual ones.
	Headers map[string]string
}

// Reply has the status 0 if no response has arrived.
type Reply struct {
	Status int
	Body   string
	// Source names the request and the machine.
	Source string
}

// IsTemporary reports whether the manual tells a client to try again.
func (r Reply) IsTemporary() bool { return slices.Contains([]int{0, 429, 503, 504}, r.Status) }

// Err returns an error unless the request has succeeded.
func (r Reply) Err() error { return report.Expect(r.Status/100 == 2, "%v", r) }

// Decode reads the body of a success.
func (r Reply) Decode(target any) error {
	return cmp.Or(r.Err(), json.Unmarshal([]byte(r.Body), target))
}

func (r Reply) String() string { return fmt.Sprintf("%s: %d %.500s", r.Source, r.Status, r.Body) }

// Send makes one attempt.
func (c *Cluster) Send(request Request) Reply {
	return c.SendUntil(context.Background(), request)
}

// SendUntil makes one attempt, which ends with the context.
func (c *Cluster) SendUntil(ctx context.Context, request Request) Reply {
	ctx, cancel := context.WithTimeout(ctx, 12*time.Second)
	defer cancel()
	reply, body := c.open(ctx, request, "application/json")
	defer body.Close()
	return readBody(reply, body)
}

// Watch passes each result or refusal of a live query to a function, until the stream ends.
func (c *Cluster) Watch(ctx context.Context, request Request, receive func(Reply)) {
	reply, body := c.open(ctx, request, "text/event-stream")
	defer body.Close()
	if reply.Status != http.StatusOK {
		receive(readBody(reply, body))
		return
	}
	lines := bufio.NewReader(body)
	for kind := ""; ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return
		}
		field, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		value = strings.TrimSpace(value)
		switch {
		case field == "event" || line == "\n":
			kind = value
		case field == "data" && kind != "waiting":
			problem := struct{ Status int }{http.StatusOK}
			json.Unmarshal([]byte(value), &problem)
			receive(Reply{problem.Status, value, "watch of " + reply.Source})
		}
	}
}

func (c *Cluster) open(ctx context.Context, r Request, accept string) (Reply, io.ReadCloser) {
	target := cmp.Or(r.To, c.Any(Node, Gateway, Single))
	if target == nil {
		return Reply{Body: "the cluster has no node"}, http.NoBody
	}
	source := fmt.Sprintf("%s of %q at %s", r.Path, r.Tenant, target.Name)
	method := http.MethodGet
	var body []byte
	headers := map[string]string{"Accept": accept, "Onebox-Tenant": r.Tenant}
	if r.Body != nil {
		method = http.MethodPost
		body, _ = json.Marshal(r.Body)
		headers["Content-Type"] = "application/json"
		headers["Idempotency-Key"] = r.Key
	}
	if token := cmp.Or(r.Token, target.Token, c.Token); token != "" {
		headers["Authorization"] = "Bearer " + token
	}
	if r.IsStale {
		headers["Onebox-Read"] = "stale"
	}
	maps.Copy(headers, r.Headers)
	sent, err := http.NewRequestWithContext(ctx, method, target.URL()+r.Path, bytes.NewReader(body))
	if err != nil {
		panic(err)
	}
	for name, value := range headers {
		if value != "" {
			sent.Header.Set(name, value)
		}
	}
	response, err := client.Do(sent)
	if err != nil {
		return Reply{Body: err.Error(), Source: source}, http.NoBody
	}
	return Reply{Status: response.StatusCode, Source: source}, response.Body
}

func readBody(reply Reply, body io.Reader) Reply {
	text, err := io.ReadAll(body)
	if err != nil {
		return Reply{Body: err.Error(), Source: reply.Source}
	}
	reply.Body += strings.TrimSpace(string(text))
	return reply
}
