// The methods that the part offers to curious users: their schema, their code and their model.

package forms

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"onebox/operator/report"
)

func init() {
	register(curious,
		form{name: "own-rows"},
		form{name: "coded-list"},
		form{name: "page-tokens"},
		form{name: "password"},
		form{name: "own-runs"},
		form{name: "callbacks"},
	)
	// The methods of timers and replies have neither a route nor `allow`.
	register("callbacks", form{name: "closed-callbacks"})
}

// offer is a method whose grant the plan draws.
type offer struct {
	rpc
	form   string
	grants []grant
	// code has NAME for the name of the method.
	code string
	// draw returns a request.
	draw func(*author) Object
	// perform updates the model for a call that the schema grants.
	perform func(*author, probe) expectation
}

var (
	privateGrants = []grant{{}, {}, {Allow: []string{"clerk"}}, {Allow: allRoles}}
	anyGrants     = append([]grant{{IsPublic: true}, {IsPublic: true}}, privateGrants...)
	textField     = []string{"string text = 1"}
	keepFields    = []string{"string text = 1",
		`string trace = 2 [(onebox.field).header = "X-Request-Id"]`}
)

const (
	// keepCode stores a row with one value of each audience. A key's name can have a prefix.
	keepCode = `feature(NAME, (tx, { text }) => {
  const id = tx.newId();
  const owner = tx.caller().name;
  const own = "own." + owner.replace("key:", "") + "." + text;
  tx.record(Kept, { id, owner, own, shared: "all.." + text, rating: "hid.." + text });
  tx.record(Noted, { part: "curious", text });
  return { id, own, echo: own, executions: tx.notes.get("curious", text)!.count };
});`
	ownFields = `owner: "owner" fields: ["id", "owner", "own"] hidden: ["shared", "rating"]`
)

var allOffers []offer

// A variable cannot be initialized with functions that use it.
func init() {
	allOffers = []offer{
		keeper("Keep", privateGrants),
		keeper("KeepOpenly", []grant{{IsPublic: true}}),
		{form: "password", grants: anyGrants, perform: keep,
			rpc: rpc{name: "KeepSecretly", returns: "Receipt", request: append(slices.Clone(keepFields),
				"string password = 3 [(onebox.field).secret = true]",
				"Answer prepared = 4 [(onebox.field).prepared = true]")},
			code: keepCode +
				"\n\nprepare(NAME, { prepare: ({ password }) => ({ text: String(password.length) }) });",
			draw: func(a *author) Object {
				return Object{"text": a.newText(), "password": a.newPassword()}
			}},

		{form: curious, grants: anyGrants, draw: drawPage, perform: listValues(sharedValue),
			rpc: rpc{name: "ListShared", returns: "Keepsakes", isGet: true, request: pageFields,
				options: `list: { table: "keepsakes" index: "by_rating" descending: true
      fields: ["id", "shared"] hidden: ["owner", "own", "rating"] }`}},
		{form: "own-rows", grants: privateGrants, draw: drawPage, perform: listValues(ownValue),
			rpc: rpc{name: "ListOwn", returns: "Keepsakes", isGet: true, request: pageFields,
				options: `list: { table: "keepsakes" index: "by_owner_rating" ` + ownFields + " }"}},
		{form: "own-rows", grants: privateGrants, perform: lookUp,
			draw: func(a *author) Object { return Object{"id": cmp.Or(pick(a, a.ids), "1")} },
			rpc: rpc{name: "GetOwn", returns: "Keepsake", isGet: true, request: []string{"uint64 id = 1"},
				options: `get: { table: "keepsakes" ` + ownFields + " }"}},
		{form: "own-rows", grants: privateGrants, perform: listValues(ownValue),
			rpc: rpc{name: "SelectOwn", returns: "Selection", isGet: true,
				options: `sql: { field: "own" select: "select own from keepsakes where owner = :caller" }`}},
		{form: "coded-list", grants: privateGrants, draw: drawPage, perform: listValues(ownValue),
			rpc: rpc{name: "FilterOwn", returns: "Keepsakes", isGet: true, request: pageFields},
			code: `query(NAME, (reader, { pageSize, pageToken }) => {
  const { rows, nextPageToken } = reader.keepsakes.byOwnRange({}).page(pageSize, pageToken);
  const kept = rows.filter((row) => row.owner === reader.caller().name);
  return { rows: kept.map(({ own }) => ({ own })), nextPageToken };
});`},

		{form: "own-runs", grants: anyGrants, draw: drawText, perform: beginErrand,
			rpc:  rpc{name: "Errand", returns: "ErrandRun", options: "workflow: true", request: textField},
			code: `workflow(NAME, async (_, { text }) => ({ text: "run.." + text }));`},
		{form: "own-runs", grants: privateGrants, perform: lookUp,
			draw: func(a *author) Object { return Object{"run": cmp.Or(pick(a, a.runIDs), "1")} },
			rpc: rpc{name: "GetErrand", returns: "ErrandRun", isGet: true, options: `get_run: "Errand"`,
				request: []string{"uint64 run = 1"}}},

		{form: "callbacks", grants: anyGrants, draw: drawText, perform: callBack,
			rpc: rpc{name: "CallBack", request: textField},
			code: `feature(NAME, (tx, { text }) => {
  tx.schedule(tx.now(), OnTimer, { text });
  tx.callEndpoint(CreateCharge, { card: "declined" }, { reply: [OnCharge, { text }] });
  tx.send(Hold, { part: "curious", card: "declined" }, { reply: [OnHold, { text }] });
  return {};
});`},
	}
}

func keeper(name string, grants []grant) offer {
	return offer{rpc{name: name, returns: "Receipt", request: keepFields}, curious, grants, keepCode,
		drawText, keep}
}

// callbacks are the methods that only the platform calls.
var callbacks = []rpc{
	{name: "OnTimer", options: `timer: { key: ["text"] }`, request: textField},
	{name: "OnCharge",
		request: []string{"string text = 1", "Charge response = 2", "string refusal = 3"}},
	{name: "OnHold",
		request: []string{"string text = 1", "Answer response = 2", "string refusal = 3"}},
}

func (a *author) offers() []offer {
	return slices.DeleteFunc(slices.Clone(allOffers), func(o offer) bool { return !a.has(o.form) })
}

// offerOf returns the zero value for any other method.
func offerOf(m rpc) (none offer) {
	if i := slices.IndexFunc(allOffers, func(o offer) bool { return o.name == m.name }); i >= 0 {
		return allOffers[i]
	}
	return none
}

func drawGrants(a *author) {
	a.program.Grants = map[string]grant{}
	for _, o := range allOffers {
		a.program.Grants[o.name] = pick(a, o.grants)
	}
}

func writeOffers(a *author, p *program, s *source) {
	s.needNotes()
	s.needLogins()
	row := []string{"string owner = 2", "string own = 3", "string shared = 4", "string rating = 5"}
	s.event("Kept", 8, 1, append(row, "uint64 id = 1 [(onebox.field).new_id = true]")...)
	s.message("Keepsake", append(row, "uint64 id = 1", `option (onebox.table) = {
    id: 8 name: "keepsakes" key: ["id"]
    index: [{ fields: ["rating"] }, { fields: ["owner", "rating"] }, { fields: ["own"] }]
  }`)...)
	s.message("Keepsakes", "repeated Keepsake rows = 1", "string next_page_token = 2")
	s.message("Selection", "repeated string own = 1")
	s.message("Receipt", "uint64 id = 1", "string own = 2", "uint32 executions = 3",
		`string echo = 4 [(onebox.field).header = "X-Echo"]`)
	s.message("ErrandRun",
		"uint64 run = 1", "bool done = 2", "Answer response = 3", "string refusal = 4")
	s.codef("apply(Kept, (rows, row) => rows.keepsakes.put(row));")
	for _, o := range a.offers() {
		o.grant = p.Grants[o.name]
		s.method(o.rpc)
		if o.code != "" {
			s.codef("%s", strings.ReplaceAll(o.code, "NAME", o.name))
		}
	}
	if a.has("callbacks") {
		s.needProvider()
		s.needHold()
		for _, m := range callbacks {
			m.grant = either(a.has("closed-callbacks"), grant{IsClosed: true}, onlyService)
			s.method(m)
			s.codef(`feature(%[1]s, (tx, { text }) => {
  tx.record(Noted, { part: "curious", text: "%[1]s " + text });
  return {};
});`, m.name)
		}
	}
}

func drawText(a *author) Object { return Object{"text": a.newText()} }

// drawPage also takes the tokens of other callers, lists and tenants.
func drawPage(a *author) Object {
	size, token := 1+a.random.IntN(3), pick(a, a.pageTokens)
	if token = when(a.oneIn(2), token); a.sometimes("page-tokens") {
		return Object{"pageSize": size, "pageToken": token}
	}
	return Object{"pageSize": wholeList}
}

// wholeList is the largest size of a page.
const wholeList = 1000

// noteIn counts an execution. The audit compares only the notes of the first tenant.
func (a *author) noteIn(tenant, text string) (executions int) {
	part := either(tenant == neighbour, neighbour, curious)
	a.note(part, "%s", text)
	return a.notes[part][text]
}

// owner differs from the caller if a stranger calls the other tenant.
func (t probe) owner() identity { return identity{t.caller.kind, t.caller.name, t.Tenant} }

func (t probe) text() string { return t.Request["text"].(string) }

func (t probe) ownValue() string { return ownValue + "." + t.caller.name + "." + t.text() }

func keep(a *author, t probe) expectation {
	a.values = append(a.values, value{t.ownValue(), t.owner()},
		value{sharedValue + ".." + t.text(), t.owner()})
	return isReceipt(t, a.noteIn(t.Tenant, t.text()))
}

// isReceipt expects the response to a probe, after this many executions with its text.
func isReceipt(t probe, executions int) expectation {
	return func(r Reception) error {
		return report.Expect(r.Body["own"] == t.ownValue() && r.Body["executions"] == float64(executions),
			"the response must have %s, and %d executions", t.ownValue(), executions)
	}
}

// listValues expects all values of a kind in a whole list. This also proves that the search works.
func listValues(kind string) func(*author, probe) expectation {
	return func(a *author, t probe) expectation {
		if token, isPage := t.Request["pageToken"]; isPage {
			return hasStatus(http.StatusOK, either(token == "", http.StatusOK, http.StatusBadRequest))
		}
		return func(r Reception) error {
			found := valuesIn(r.Bytes)
			for _, v := range a.values {
				if v.kind() == kind && a.maySee(t, v) && !slices.Contains(found, v.text) &&
					len(found) < wholeList {
					return fmt.Errorf("the list lacks %s", v.text)
				}
			}
			return hasStatus(http.StatusOK)(r)
		}
	}
}

// lookUp leaves the row or the run of another caller to the search.
func lookUp(*author, probe) expectation { return hasStatus(http.StatusOK, http.StatusNotFound) }

func beginErrand(a *author, t probe) expectation {
	a.values = append(a.values, value{runValue + ".." + t.text(), t.owner()})
	return hasStatus(http.StatusOK)
}

func callBack(a *author, t probe) expectation {
	for _, m := range callbacks {
		a.noteIn(t.Tenant, m.name+" "+t.text())
	}
	return hasStatus(http.StatusOK)
}
