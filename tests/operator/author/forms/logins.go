// Logins that the service issues, and the forms of an existing HTTP API.

package forms

import (
	"fmt"
	"time"

	"onebox/operator/report"
)

func init() {
	// With several kinds of persons, a login would have to name one.
	register("", form{name: "logins", request: logIn, weight: 2, audit: auditLogins,
		write:  func(_ *author, _ *program, s *source) { s.needLogins() },
		elapse: func(*author) {}, excludes: []string{persons}})
	register("logins",
		form{name: "log-out", request: logOut},
		form{name: "end-logins", request: endLogins},
	)
	register("", form{name: "dialect", write: writeDialect, request: callDialect})
}

type login struct {
	user, token string
	isEditor    bool
	until       time.Time
	// restores is their number at the beginning of the login.
	restores int
	hasEnded bool
}

func (s *source) needLogins() {
	if s.declares("LogIn") {
		return
	}
	s.message("Credential", "string token = 1 [(onebox.field).login_token = true]")
	s.method(rpc{name: "LogIn", returns: "Credential", grant: onlyAdmin,
		request: []string{"string user = 1", "repeated string roles = 2", "uint32 length = 3"}})
	s.method(rpc{name: "LogOut"})
	s.method(rpc{name: "EndLogins", grant: onlyAdmin, request: []string{"string user = 1"}})
	s.method(rpc{name: "WhoAmI", options: `sql: { select: "select :caller || has_role('editor') as text" }`})
	s.codef(`feature(LogIn, (tx, { user, roles, length }) => ({
  token: tx.logIn(user, { roles, lifetime: seconds(length) }),
}));

feature(LogOut, (tx) => (tx.logOut(), {}));

feature(EndLogins, (tx, { user }) => (tx.endLogins(user), {}));`)
}

func logIn(a *author) {
	lifetime := pick(a, []time.Duration{0, 2, 30})*time.Hour + halfHour
	l := &login{user: pick(a, []string{"ann", "an", "7"}), isEditor: a.oneIn(2),
		until: a.now.Add(lifetime), restores: a.platform.Restores()}
	l.token, _ = a.call(Exchange{Method: "LogIn", Request: Object{"user": l.user,
		"roles": either(l.isEditor, []string{"editor"}, nil), "length": lifetime.Seconds()}})["token"].(string)
	a.logins = append(a.logins[max(0, len(a.logins)-7):], l)
	auditLogins(a)
}

func logOut(a *author) {
	if l := pick(a, a.logins); l != nil {
		a.call(a.withLogin(l, Exchange{Method: "LogOut"}))
		l.hasEnded = true
		auditLogins(a)
	}
}

func endLogins(a *author) {
	user := pick(a, []string{"ann", "an", "nobody"})
	a.call(Exchange{Method: "EndLogins", Request: Object{"user": user}})
	for _, l := range a.logins {
		l.hasEnded = l.hasEnded || l.user == user
	}
	auditLogins(a)
}

func auditLogins(a *author) {
	for _, l := range a.logins {
		a.call(a.withLogin(l, Exchange{Method: "WhoAmI", IsAudit: true,
			want: Object{"text": l.user + either(l.isEditor, "1", "0")}}))
	}
}

// withLogin expects a refusal unless the login is valid.
func (a *author) withLogin(l *login, x Exchange) Exchange {
	x.Request = Object{}
	x.Headers = map[string]string{
		"Authorization": either(a.has("dialect"), "Token ", "Bearer ") + l.token}
	x.refusal = when(!a.isValid(l), "UNAUTHENTICATED")
	return x
}

// isValid reports whether a login lasts. A restore ends all logins.
func (a *author) isValid(l *login) bool {
	return !l.hasEnded && a.now.Before(l.until) && l.restores == a.platform.Restores()
}

func writeDialect(_ *author, _ *program, s *source) {
	s.options += `http: { scheme: "Token" } `
	s.message("TooLong", `option (onebox.refusal) = { code: INVALID_ARGUMENT message: "{text} is long"
    status: 422 body: '{"errors": ["{message}"], "status": "{status}"}' }`, "string text = 1")
	s.method(rpc{name: "Greet", options: "status: 201",
		request: []string{`string name = 1 [(onebox.field).header = "X-Name"]`}})
	s.codef(`feature(Greet, (_, { name }) => (name.length > 3 ? refuse(TooLong, { text: name }) : { text: name }));`)
}

func callDialect(a *author) {
	name := pick(a, []string{"", "ann", `"\`, `"{status}" \ {message}`})
	status, want := 201, Object{"text": name}
	if len(name) > 3 {
		status, want = 422, Object{"errors": []string{name + " is long"}, "status": 422}
	}
	a.call(Exchange{Method: "Greet", Request: Object{}, Headers: map[string]string{"X-Name": name},
		judge: func(got int, body Object) error {
			return report.Expect(got == status && toJSON(body) == toJSON(want),
				"Greet %q\ngot:  %d %s\nwant: %s", name, got, toJSON(body), fmt.Sprint(status, " ", toJSON(want)))
		}})
}
