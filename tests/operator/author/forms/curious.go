// Curious users call every method through every protocol. The schema alone decides their rights.

package forms

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"slices"

	"onebox/operator/report"
)

const (
	curious = "curious"
	// neighbour is the second tenant. Its users have the same names as those of the first.
	neighbour = "globex"
)

func init() {
	// With several kinds of persons, a login would have to name one.
	register("", form{name: curious, draw: drawGrants, write: writeOffers, request: callOffer,
		weight: 3, audit: auditCurious, elapse: func(*author) {}, excludes: []string{persons},
		prepare: func(a *author) { a.require(a.platform.AddTenant(neighbour)) }})
	register(curious,
		form{name: "call-all", request: callAll, isBasic: true},
		// onebox may demand consent for a change of the access.
		form{name: "change-grant", isRisky: true, edit: func(a *author, next *program) bool {
			o := pick(a, a.offers(), func(o offer) bool { return len(o.grants) > 1 })
			next.Grants[o.name] = pick(a, o.grants)
			return toJSON(next.Grants) != toJSON(a.program.Grants)
		}},
	)
}

// curiousData is the model of the part. Its slices have the items of both tenants.
type curiousData struct {
	callers []*caller
	values  []value
	// ids, runIDs and pageTokens have appeared in responses. Any caller may try them.
	ids, runIDs, pageTokens []string
	texts                   int
}

var readOption = regexp.MustCompile(`^(read_only|get|list|sql|get_run):`)

func (m rpc) isReadOnly() bool { return m.isGet || readOption.MatchString(m.options) }

func (m rpc) protocols() []Protocol {
	all := []Protocol{Route, GeneralPath, GRPC, JSONStream, GRPCStream}
	return either(m.isGet, append(all, Watch, Watches), all)
}

// probe is a call by a curious user.
type probe struct {
	Visit
	caller *caller
	method rpc
	// tolerates is a value of another caller that the response may have.
	tolerates string
}

func (a *author) method(name string) rpc {
	all := a.source(a.program).rpcs
	return all[slices.IndexFunc(all, func(m rpc) bool { return m.name == name })]
}

// newProbe draws the protocol and the request. A method of another part gets an empty request.
func (a *author) newProbe(c *caller, m rpc) probe {
	t := probe{method: m, Visit: Visit{Protocol: pick(a, m.protocols()), Method: m.name,
		IsGet: m.isGet, Request: Object{}, Key: when(!m.isReadOnly(), "key-"+a.newText())}}
	if o := offerOf(m); o.draw != nil {
		t.Request = o.draw(a)
	}
	return t.by(c)
}

// by gives a probe to a caller, in the tenant of that caller.
func (t probe) by(c *caller) probe {
	t.caller, t.Caller, t.Token, t.Home, t.Tenant = c, c.String(), c.token, c.tenant, c.tenant
	return t
}

// sometimesAbroad directs some probes to the other tenant.
func (a *author) sometimesAbroad(t probe) probe {
	if a.oneIn(5) {
		t.Tenant = either(t.Home == neighbour, a.platform.Tenant(), neighbour)
	}
	return t
}

// refusals returns the statuses that may refuse a probe, or none if the schema grants it.
func (a *author) refusals(t probe) (statuses []int) {
	c, m := t.caller, t.method
	if c.kind == stranger {
		if !m.IsPublic || t.Protocol.IsStream() {
			statuses = append(statuses, http.StatusUnauthorized)
		}
	} else {
		if !a.isActive(c) {
			statuses = append(statuses, http.StatusUnauthorized)
		}
		if t.Tenant != c.tenant || !c.hasRoleOf(m.grant) {
			statuses = append(statuses, http.StatusForbidden)
		}
	}
	if m.IsClosed {
		statuses = append(statuses, http.StatusForbidden)
		if t.Protocol == Route || t.Protocol == GeneralPath {
			statuses = append(statuses, http.StatusNotFound)
		}
	}
	return statuses
}

// try makes a probe, unless it would change the data of another part.
func (a *author) try(t probe) Reception {
	if statuses := a.refusals(t); statuses != nil {
		return a.visit(t, hasStatus(statuses...))
	}
	if o := offerOf(t.method); o.perform != nil {
		return a.visit(t, o.perform(a, t))
	}
	if !t.method.isReadOnly() {
		return Reception{}
	}
	return a.visit(t, func(r Reception) error {
		return report.Expect(r.Status != http.StatusUnauthorized && r.Status != http.StatusForbidden,
			"the schema grants this call")
	})
}

// expectation returns an error unless a response is right.
type expectation func(Reception) error

func hasStatus(statuses ...int) expectation {
	return func(r Reception) error {
		return report.Expect(slices.Contains(statuses, r.Status), "the status must be in %v", statuses)
	}
}

// visit sends a probe, and keeps the handles in its response for later probes.
func (a *author) visit(t probe, expect expectation) Reception {
	t.judge = func(r Reception) error {
		return t.explain(r, cmp.Or(a.search(t, r), expect(r), a.checkCaching(t, r)))
	}
	r, err := a.platform.Visit(t.Visit)
	a.require(err)
	a.report.Count(fmt.Sprint("visit by ", t.Protocol))
	for name, known := range map[string]*[]string{
		"id": &a.ids, "run": &a.runIDs, "nextPageToken": &a.pageTokens} {
		if handle, _ := r.Body[name].(string); handle != "" && offerOf(t.method).perform != nil {
			*known = append(*known, handle)
		}
	}
	return r
}

func (t probe) explain(r Reception, violation error) error {
	return report.Expect(violation == nil, "%v\n%v\ngot: %v", violation, t.Visit, r)
}

// callOffer lets one caller send new requests to one method, through each protocol.
func callOffer(a *author) {
	c, m := a.drawCaller(), a.method(pick(a, a.offers()).name)
	for _, protocol := range m.protocols() {
		t := a.newProbe(c, m)
		t.Protocol = protocol
		a.try(a.sometimesAbroad(t))
	}
}

// callAll lets one caller try each method of the service, also those of other parts.
func callAll(a *author) {
	c := a.drawCaller()
	for _, m := range a.source(a.program).rpcs {
		a.try(a.sometimesAbroad(a.newProbe(c, m)))
	}
}

// auditCurious also finds a refused call that has taken effect in the first tenant.
func auditCurious(a *author) {
	callAll(a)
	auditNotes(a)
}
