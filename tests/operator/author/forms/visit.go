// The interface through which curious users reach onebox, with any token and any protocol.

package forms

import (
	"fmt"
	"net/http"
)

// Door admits other callers than the administrator.
type Door interface {
	// Tenant returns the tenant that receives the calls of all parts.
	Tenant() string
	AddTenant(name string) error
	CreateKey(name, tenant string, roles []string) (token string, err error)
	RevokeKey(token string) error
	// Visit returns the first response, and the result of Judge.
	Visit(Visit) (Reception, error)
	// Follow opens a live query or a stream of calls.
	Follow(Visit) Feed
}

// Feed is an open live query or stream of calls.
type Feed interface {
	// Next returns the next message, for which a stream of calls repeats its call. The status is 0
	// if the feed has ended or stays silent.
	Next() Reception
	Close()
}

// Protocol is a way to call a method.
type Protocol string

// The protocols. With Path, the method is a route of the platform, such as "GET /metrics".
const (
	Route       Protocol = "route"
	GeneralPath Protocol = "general path"
	GRPC        Protocol = "gRPC"
	JSONStream  Protocol = "JSON stream"
	GRPCStream  Protocol = "gRPC stream"
	Watch       Protocol = "live query"
	Watches     Protocol = "combined live query"
	Path        Protocol = "platform route"
)

// IsStream reports whether the protocol is a stream of calls.
func (p Protocol) IsStream() bool { return p == JSONStream || p == GRPCStream }

// IsWatch reports whether the protocol is a live query.
func (p Protocol) IsWatch() bool { return p == Watch || p == Watches }

// Visit is a request with the token of a curious user, or without a token.
type Visit struct {
	Protocol Protocol
	Method   string
	// IsGet is true if the route of the method has this verb.
	IsGet   bool
	Request Object
	// Caller describes the owner of the token.
	Caller, Token string
	// Tenant receives the call. A stream of calls is opened for the tenant Home.
	Tenant, Home string
	// Key is the idempotency key, and Trace the header X-Request-Id.
	Key, Trace string

	judge expectation
}

// UsesGet reports whether the HTTP request is a GET.
func (v Visit) UsesGet() bool {
	return v.Protocol.IsWatch() || v.IsGet && (v.Protocol == Route || v.Protocol == Path)
}

// Judge returns an error unless the response is right.
func (v Visit) Judge(r Reception) error { return v.judge(r) }

func (v Visit) String() string {
	return fmt.Sprintf("%s calls %s %s in %s by %s%s%s",
		v.Caller, v.Method, toJSON(v.Request), v.Tenant, v.Protocol,
		when(v.Key != "", " with "+v.Key), when(v.Trace != "", " and the trace "+v.Trace))
}

// Reception is a response in any protocol.
type Reception struct {
	// Status is that of HTTP, also for a gRPC code or an error in a stream.
	Status int
	Body   Object
	Header http.Header
	// Bytes has the headers, the trailers and the body as they have arrived.
	Bytes string
}

func (r Reception) String() string { return fmt.Sprintf("%d %.600s", r.Status, toJSON(r.Body)) }
