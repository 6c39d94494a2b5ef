// A live query or a stream of calls is open while its token ends. It must deliver no later write.

package forms

import (
	"fmt"
	"net/http"
	"slices"
	"time"
)

func init() {
	register(curious,
		form{name: "stream-past-logout",
			request: func(a *author) { a.outlast(a.newStaff(), a.endCaller) }},
		form{name: "stream-past-expiry", request: func(a *author) {
			who := identity{user, pick(a, userNames), a.drawTenant()}
			a.outlast(a.newLogin(who, allRoles, time.Second), func(c *caller) {
				a.awaitStatus(c, http.StatusUnauthorized)
				c.hasEnded = true
			})
		}},
	)
	register("api-key", form{name: "stream-past-revocation",
		request: func(a *author) { a.outlast(a.staffKey(a.drawTenant(), nil), a.endCaller) }})
}

// outlast opens a stream of each kind. A short login can end before they are open, so only the
// search judges them.
func (a *author) outlast(c *caller, end func(*caller)) {
	writer := a.newLogin(identity{user, "writer", c.tenant}, allRoles, halfHour)
	var probes []probe
	var feeds []Feed
	for _, protocol := range []Protocol{Watch, Watches, JSONStream, GRPCStream} {
		t := a.newProbe(c, a.method("ListShared"))
		t.Protocol, t.Request = protocol, Object{"pageSize": wholeList}
		feed := a.platform.Follow(t.Visit)
		defer feed.Close()
		r := feed.Next()
		a.require(t.explain(r, a.search(t, r)))
		probes, feeds = append(probes, t), append(feeds, feed)
	}
	end(c)
	// A message with earlier values can still be under way.
	earlier := len(a.values)
	a.try(a.writeBy(writer, "Keep"))
	for i, feed := range feeds {
		r := feed.Next()
		probes[i] = probes[i].by(c)
		a.require(probes[i].explain(r, lacksAll(r, a.values[earlier:])))
	}
}

func lacksAll(r Reception, later []value) error {
	for _, v := range later {
		if slices.Contains(valuesIn(r.Bytes), v.text) {
			return fmt.Errorf("the stream has delivered %s, which was written after its token ended", v.text)
		}
	}
	return nil
}
