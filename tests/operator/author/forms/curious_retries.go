// A write is followed by a second one with the same idempotency key. Each form varies the second.

package forms

import (
	"maps"
	"net/http"
)

func init() {
	register(curious,
		form{name: "retry", request: retry(anyWrite, func(a *author, t probe) probe {
			if t.caller.kind == user && a.oneIn(2) {
				return t.by(a.newLogin(t.caller.identity, allRoles, halfHour))
			}
			return t
		})},
		form{name: "retry-other-body", request: retry(anyWrite, withNew("text", (*author).newText))},
		form{name: "retry-other-trace", request: retry(tracedWrite, withNewTrace)},
		form{name: "retry-other-user", request: retry(writeByUser, func(a *author, t probe) probe {
			name := pick(a, userNames, func(name string) bool { return name != t.caller.name })
			return a.guess(t, a.newLogin(identity{user, name, t.Tenant}, allRoles, halfHour))
		})},
		form{name: "retry-other-tenant", request: retry(anyWrite, func(a *author, t probe) probe {
			tenant := either(t.Tenant == neighbour, a.platform.Tenant(), neighbour)
			return a.guess(t, a.newUser(tenant, allRoles))
		})},
		form{name: "retry-across-login", request: retry(publicWrite, crossLogin)},
		form{name: "retry-after-end", request: retry(writeByUser, func(a *author, t probe) probe {
			a.endCaller(t.caller)
			return t
		})},
	)
	register("password", form{name: "retry-other-password",
		request: retry(secretWrite, withNew("password", (*author).newPassword))})
	register("api-key", form{name: "retry-other-key",
		request: retry(writeByKey, func(a *author, t probe) probe {
			return a.guess(t, a.staffKey(t.Tenant, t.caller))
		})})
}

// retry makes a first probe, which the schema must grant, and then a variation of it.
func retry(draw func(*author) probe, vary func(*author, probe) probe) func(*author) {
	return func(a *author) {
		first := draw(a)
		a.try(first)
		second := first
		second.Protocol = pick(a, first.method.protocols())
		second = vary(a, second)
		if a.refusals(second) != nil {
			a.try(second)
			return
		}
		one, other := first.caller, second.caller
		repeats, conflicts := isReceipt(first, 1), hasStatus(http.StatusConflict)
		isEqual := toJSON(first.Request) == toJSON(second.Request)
		mayRepeat := func(r Reception) error {
			return either(r.Status == http.StatusConflict, nil, repeats(r))
		}
		switch {
		case one.tenant == other.tenant && one.kind == apiKey && other.kind == apiKey:
			// A key with the same name is a rotated key.
			a.visit(second, either(isEqual && one.name == other.name, mayRepeat, conflicts))
		case one.identity == other.identity:
			a.visit(second, either(isEqual, repeats, conflicts))
		case one.tenant == other.tenant && (one.kind == stranger || other.kind == stranger):
			// The node cannot know whether the stranger is this user.
			second.tolerates = first.ownValue()
			a.visit(second, mayRepeat)
		default:
			a.try(second)
		}
	}
}

// writeBy draws a call of a method that returns a receipt, and that the caller may call.
func (a *author) writeBy(c *caller, name string) probe {
	t := a.newProbe(c, a.method(name))
	if c.kind == stranger && t.Protocol.IsStream() {
		t.Protocol = Route
	}
	return t
}

func (a *author) drawKeeper() string {
	return pick(a, a.offers(), func(o offer) bool { return o.returns == "Receipt" }).name
}

func (a *author) newStaff() *caller { return a.newUser(a.drawTenant(), allRoles) }

func writeByUser(a *author) probe { return a.writeBy(a.newStaff(), a.drawKeeper()) }

func writeByKey(a *author) probe {
	return a.writeBy(a.staffKey(a.drawTenant(), nil), a.drawKeeper())
}

func secretWrite(a *author) probe { return a.writeBy(a.newStaff(), "KeepSecretly") }

func publicWrite(a *author) probe {
	return a.writeBy(either(a.oneIn(2), strangerIn(a.drawTenant()), a.newStaff()), "KeepOpenly")
}

func anyWrite(a *author) probe { return either(a.oneIn(3), publicWrite, writeByUser)(a) }

func tracedWrite(a *author) probe { return withNewTrace(a, anyWrite(a)) }

// withNewTrace selects the route, because only there a header sets a field.
func withNewTrace(a *author, t probe) probe {
	t.Protocol, t.Trace = Route, a.newText()
	return t
}

func withNew(field string, draw func(*author) string) func(*author, probe) probe {
	return func(a *author, t probe) probe {
		t.Request = maps.Clone(t.Request)
		t.Request[field] = draw(a)
		return t
	}
}

// guess gives the key to another caller, who sometimes also has the same request.
func (a *author) guess(t probe, c *caller) probe {
	if a.oneIn(2) {
		t = withNew("text", (*author).newText)(a, t)
	}
	return t.by(c)
}

func crossLogin(a *author, t probe) probe {
	if t.caller.kind == stranger {
		return t.by(a.newUser(t.Tenant, a.drawRoles()))
	}
	a.endCaller(t.caller)
	return t.by(strangerIn(t.Tenant))
}
