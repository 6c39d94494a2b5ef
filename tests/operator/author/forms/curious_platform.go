// Curious users call the routes of the platform, which the node lists for everybody.

package forms

import (
	"net/http"
	"regexp"
	"strings"

	"onebox/operator/report"
)

func init() {
	register(curious,
		form{name: "platform-routes", request: callPlatform},
		form{name: "outcomes", request: func(a *author) { askOutcome(a, false) }},
	)
	register("outcomes",
		form{name: "outcome-after-end", request: func(a *author) { askOutcome(a, true) }})
}

var (
	// userRoute matches the routes below /onebox/v1 that need no role. Other forms call them.
	userRoute  = regexp.MustCompile(`^/onebox/v1/(login|calls|watches|requests)\b`)
	staticFile = regexp.MustCompile(`\.(m?js|css)$`)
	adminPages = []string{"rows?table=keepsakes", "sql", "keys", "timers", "workflows", "versions",
		"outside-calls"}
)

// onPath returns a probe with a route such as "GET /metrics".
func onPath(c *caller, route string) probe {
	verb, _, _ := strings.Cut(route, " ")
	return probe{Visit: Visit{Protocol: Path, Method: route, IsGet: verb == http.MethodGet}}.by(c)
}

func callPlatform(a *author) {
	c := a.drawCaller()
	// The open pages are the same for all callers, so a cache may store them.
	index := a.visit(onPath(strangerIn(c.tenant), "GET /"), hasStatus(http.StatusOK))
	routes, _ := index.Body["platform"].([]any)
	for _, listed := range append(routes, "GET /metrics") {
		route := listed.(string)
		_, path, _ := strings.Cut(route, " ")
		switch {
		case userRoute.MatchString(path) || staticFile.MatchString(path):
		case !strings.HasPrefix(path, "/onebox/") && path != "/metrics":
			a.visit(onPath(strangerIn(c.tenant), route), func(Reception) error { return nil })
		case strings.HasSuffix(path, "messages:receive"):
			// The role depends on the sender in the body, so the node parses that first.
			a.visit(onPath(c, route), hasStatus(http.StatusBadRequest, http.StatusUnauthorized,
				http.StatusForbidden))
		default:
			for _, name := range either(strings.Contains(path, "/admin/"), adminPages, []string{"feed"}) {
				a.visit(onPath(c, strings.Replace(route, "{name}", name, 1)),
					hasStatus(http.StatusUnauthorized, http.StatusForbidden))
			}
		}
	}
}

// askOutcome lets the sender of a write, and then other callers, ask for its outcome.
func askOutcome(a *author, endsLogin bool) {
	write := writeByUser(a)
	write.Protocol = Route
	route := "GET /onebox/v1/requests/" + a.try(write).Header.Get("Onebox-Request-Id")
	own := onPath(write.caller, route)
	a.visit(own, func(r Reception) error {
		return report.Expect(strings.Contains(r.Bytes, write.ownValue()),
			"the outcome lacks the response")
	})
	if endsLogin {
		a.endCaller(write.caller)
		a.visit(own.by(write.caller), hasStatus(http.StatusUnauthorized))
		return
	}
	for range 4 {
		if t := onPath(a.drawCaller(), route); t.caller.identity != write.caller.identity {
			a.visit(a.sometimesAbroad(t), func(r Reception) error {
				return report.Expect(r.Status/100 == 4, "only the sender may learn the outcome")
			})
		}
	}
}
