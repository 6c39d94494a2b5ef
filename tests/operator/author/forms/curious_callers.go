// Strangers, logins and API keys in two tenants, and the ends of their tokens.

package forms

import (
	"fmt"
	"net/http"
	"slices"
	"time"
)

func init() {
	register(curious,
		form{name: "end-caller", request: func(a *author) { a.endCaller(a.drawCaller()) }},
		form{name: "api-key", request: func(a *author) { a.newKey(a.drawTenant(), a.drawRoles()) }},
	)
	// A key has the name of a user, and must not be that user.
	register("api-key", form{name: "namesake-key"})
}

type callerKind string

const (
	stranger callerKind = "stranger"
	user     callerKind = "user"
	apiKey   callerKind = "key"

	callersMax = 24
)

var (
	userNames = []string{"eve", "ev", "max"}
	keyNames  = []string{"robot", "agent"}
	allRoles  = []string{"clerk", "manager"}
)

// identity owns values. All logins of a user have the same one, and so have all strangers.
type identity struct {
	kind         callerKind
	name, tenant string
}

type caller struct {
	identity
	login
	roles []string
}

func (c *caller) String() string {
	return fmt.Sprintf("%s %q of %s %v%s", c.kind, c.name, c.tenant, c.roles,
		when(c.hasEnded, " (ended)"))
}

func (c *caller) hasRoleOf(g grant) bool {
	return g.Allow == nil ||
		slices.ContainsFunc(c.roles, func(role string) bool { return slices.Contains(g.Allow, role) })
}

func (a *author) isActive(c *caller) bool {
	return either(c.kind == user, a.isValid(&c.login), !c.hasEnded)
}

func (a *author) drawTenant() string { return either(a.oneIn(4), neighbour, a.platform.Tenant()) }

func (a *author) drawRoles() []string {
	return pick(a, [][]string{{}, {"clerk"}, {"clerks"}, {"manager"}, allRoles})
}

func strangerIn(tenant string) *caller {
	return &caller{identity: identity{kind: stranger, tenant: tenant}}
}

func (a *author) drawCaller() *caller {
	known := pick(a, a.callers)
	switch choice := a.random.IntN(6); {
	case choice == 0:
		return strangerIn(a.drawTenant())
	case choice <= 2 || known == nil:
		return a.newUser(a.drawTenant(), a.drawRoles())
	}
	return known
}

func (a *author) newUser(tenant string, roles []string) *caller {
	lifetime := pick(a, []time.Duration{0, 2, 30})*time.Hour + halfHour
	return a.newLogin(identity{user, pick(a, userNames), tenant}, roles, lifetime)
}

func (a *author) newLogin(who identity, roles []string, lifetime time.Duration) *caller {
	l := login{until: a.now.Add(lifetime), restores: a.platform.Restores()}
	response := a.call(Exchange{Method: "LogIn", Headers: inTenant(who.tenant),
		Request: Object{"user": who.name, "roles": roles, "length": lifetime.Seconds()}})
	l.token, _ = response["token"].(string)
	return a.admit(&caller{who, l, roles})
}

func (a *author) newKey(tenant string, roles []string) *caller {
	name := pick(a, either(a.sometimes("namesake-key"), userNames, keyNames))
	token, err := a.platform.CreateKey(name, tenant, roles)
	a.require(err)
	c := &caller{identity{apiKey, name, tenant}, login{token: token}, roles}
	a.awaitStatus(c, http.StatusOK)
	return a.admit(c)
}

// staffKey prefers a known key with all roles, because a new key takes up to a second.
func (a *author) staffKey(tenant string, except *caller) *caller {
	if known := pick(a, a.callers, func(c *caller) bool {
		return c != except && c.kind == apiKey && !c.hasEnded && c.tenant == tenant &&
			slices.Equal(c.roles, allRoles)
	}); known != nil {
		return known
	}
	return a.newKey(tenant, allRoles)
}

// admit forgets old logins, because onebox ends the oldest of 100 logins of a user.
func (a *author) admit(c *caller) *caller {
	isUser := func(c *caller) bool { return c.kind == user }
	if oldest := slices.IndexFunc(a.callers, isUser); len(a.callers) >= callersMax && oldest >= 0 {
		a.callers = slices.Delete(a.callers, oldest, oldest+1)
	}
	a.callers = append(a.callers, c)
	return c
}

func inTenant(tenant string) map[string]string { return map[string]string{"Onebox-Tenant": tenant} }

// awaitStatus waits for the node, which notices a new key, a revocation or an expiry with a delay.
func (a *author) awaitStatus(c *caller, status int) {
	t := probe{Visit: Visit{Protocol: Route, Method: "WhoAmI", Request: Object{}}}.by(c)
	t.judge = func(r Reception) error { return t.explain(r, hasStatus(status)(r)) }
	a.require(a.platform.Await(func() error {
		_, err := a.platform.Visit(t.Visit)
		return err
	}))
}

// endCaller revokes a key, logs a user out, or ends all logins of that user.
func (a *author) endCaller(c *caller) {
	switch endsAll := a.oneIn(2); {
	case c.kind == stranger || !a.isActive(c):
		return
	case c.kind == apiKey:
		a.require(a.platform.RevokeKey(c.token))
		a.awaitStatus(c, http.StatusUnauthorized)
	case endsAll:
		a.call(Exchange{Method: "EndLogins", Request: Object{"user": c.name},
			Headers: inTenant(c.tenant)})
		for _, other := range a.callers {
			other.hasEnded = other.hasEnded || other.identity == c.identity
		}
	default:
		a.visit(a.newProbe(c, a.method("LogOut")), hasStatus(http.StatusOK))
	}
	c.hasEnded = true
}
