// The interface to onebox, and the comparison of its responses with the expected ones.

package forms

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	"onebox/operator/author/losses"
	"onebox/operator/report"
)

// Object is a JSON object.
type Object = map[string]any

// Files has the texts of a project by their paths.
type Files map[string]string

// Platform runs one service. Each error is a finding.
type Platform interface {
	// Deploy starts the first version at the time Origin. It selects whether each version is released.
	Deploy(files Files, releases bool) error
	// Push and Rollback repeat the command with the flag of a refusal whose losses are intended.
	Push(edit string, files Files) (Outcome, error)
	Rollback() (Outcome, error)
	// StartLagging founds a second cluster with the first version.
	StartLagging() error
	// PushLagging pushes the version of the last accepted push to that cluster.
	PushLagging() (Outcome, error)
	// Arrange applies to the next push or rollback.
	Arrange(Circumstances)
	// CompareMirror waits until a mirror has the stored tables.
	CompareMirror() error
	Restart(now time.Time) error
	// ExhaustDisk checks the health while writes are refused, and then gives the space back.
	ExhaustDisk() error
	// Watch opens a live query. An empty tenant is that of all parts.
	Watch(tenant, path string) LiveQuery
	// Call returns the response, and the result of Judge.
	Call(Exchange) (Object, error)
	// ExpectEffects compares the charges and refunds of the provider.
	ExpectEffects(map[string]int) error
	// Settle waits for the end of the background work, and returns the result of the condition.
	Settle(condition func() error) error
	// Await waits until the condition holds, also during background work.
	Await(condition func() error) error

	Operator
	Bank
	Processor
	Door
}

// Circumstances describes a push or a rollback.
type Circumstances struct {
	Intents []Intent
	// Tenant makes the push a trial, unless it is empty.
	Tenant string
	// Disturbance happens during the fill, if there is one. It can be empty.
	Disturbance string
}

// Outcome is the end of a push or a rollback.
type Outcome struct {
	// Refusal is empty if the command has taken effect.
	Refusal string
	// Accepted has the losses that a first refusal has listed.
	Accepted []losses.Loss
}

// LiveQuery stays open until the node ends it.
type LiveQuery interface {
	Results() (results []Object, hasEnded bool)
	// Forget keeps only the last result.
	Forget()
}

// Tick is a method without fields that writes. The forms with a tight disk declare it.
const Tick = "Tick"

// The disturbances of a fill. The kills and the restore also end its command.
const (
	KillCommand = "kill-command"
	KillNode    = "kill-node"
	RestoreFill = "restore-fill"
	MoveInFill  = "move-in-fill"
	TightFill   = "tight-fill"
)

// Operator runs the commands of the manual on the service.
type Operator interface {
	// Erase takes an empty kind if the schema has only one.
	Erase(id, kind string) error
	ActivateKeyring() error
	// Crash kills the node, and starts it with the same clock.
	Crash() error
	Backup() error
	// Restore replaces the data of the node by the last backup.
	Restore() error
	// RestorePaused omits `resume`. It advances the clock if the time is in the future.
	RestorePaused(now time.Time) error
	Pause() error
	Resume() error
	// Restores returns their number, including those during fills.
	Restores() int
	// CreateTenant directs all later requests to a tenant that can move.
	CreateTenant() error
	MoveTenant() error
	ShowRun(id any) (RunView, error)
	AbandonRun(id any) error
	// DecideParkedDebit completes a parked call with the bank's record of its key, if that may be its
	// own, and otherwise retries it. It reports whether it has found one.
	DecideParkedDebit(mayBeExecuted bool) (bool, error)
	// PrintRecords returns the output of the verbs `events`, `timers` and `log`.
	PrintRecords() (string, error)
}

// RunView is a run as an operator sees it. Text also has the journal.
type RunView struct{ State, Problem, Reason, Text string }

// Bank is the endpoint of the calls with personal fields.
type Bank interface {
	// DelayDebits is in force until ReleaseDebits.
	DelayDebits(Delay)
	HasDelayedDebit() bool
	ReleaseDebits()
	// Debits returns how often the bank has executed each request.
	Debits() map[Debit]int
}

// Delay makes the bank execute calls and hold their responses, or else reject them with 429.
type Delay struct {
	// Contact selects the calls, unless it is empty.
	Contact   string
	Throttles bool
}

// Debit is the body of a call to the bank. Only the contact is personal.
type Debit struct{ Reference, Customer, Contact string }

// Code is the result of the call. It identifies the request, and does not show the contact.
func (d Debit) Code() string {
	checksum := crc32.ChecksumIEEE([]byte(toJSON(d)))
	return either(d.IsDeclined(), "http.402", fmt.Sprintf("%08x", checksum))
}

// IsDeclined reports whether the bank responds with 402.
func (d Debit) IsDeclined() bool { return strings.HasSuffix(d.Reference, declined) }

// Exchange is a request with its right response.
type Exchange struct {
	Method string
	// Path replaces the route of a method. Without a request, it is a GET.
	Path    string
	Request Object
	// Tenant is by default that of all parts.
	Tenant string
	// IsLagging selects the second cluster.
	IsLagging bool
	// Key is the idempotency key, by default a new one.
	Key string
	// Headers replace the usual ones, such as the API key.
	Headers map[string]string
	// IsAudit keeps the request out of the history.
	IsAudit bool

	// want has the fields of a success that matter. nil stands for an absent field.
	want Object
	// refusal is a text that the body of an expected refusal contains.
	refusal string
	// judge replaces want and refusal.
	judge func(status int, body Object) error
}

func (x Exchange) String() string {
	return x.Method + x.Path + when(x.Request != nil, " "+toJSON(x.Request)) +
		when(x.Tenant != "", " in "+x.Tenant) + when(x.IsLagging, " in the lagging cluster")
}

// Judge returns an error unless the response is right.
func (x Exchange) Judge(status int, body Object) error {
	if x.judge != nil {
		return x.judge(status, body)
	}
	isRight := status == 200
	for name, value := range x.want {
		isRight = isRight && toJSON(body[name]) == toJSON(value)
	}
	wanted := "200 " + toJSON(x.want)
	if x.refusal != "" {
		isRight = status/100 == 4 && strings.Contains(toJSON(body), x.refusal)
		wanted = "a refusal that names " + x.refusal
	}
	return report.Expect(isRight, "%v\ngot:  %d %s\nwant: %s", x, status, toJSON(body), wanted)
}

// CompareCounts returns an error that lists the differences.
func CompareCounts(title string, got, want map[string]int) error {
	all := map[string]int{}
	maps.Copy(all, got)
	maps.Copy(all, want)
	var text string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if got[name] != want[name] {
			text += fmt.Sprintf("\n%q: got %d, want %d", name, got[name], want[name])
		}
	}
	return report.Expect(text == "", "the %s differ:%s", title, text)
}

func toJSON(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(text)
}
