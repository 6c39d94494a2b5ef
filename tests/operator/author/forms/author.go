// Executes a plan on the platform and on the model, until their first difference.

package forms

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"onebox/operator/plan"
	"onebox/operator/report"
)

// program describes one version of the source. Its fields are exported for the copy through JSON.
type program struct {
	// Version is the newest version of apply.
	Version        int
	RetiredMethods []string
	Tables         []*table
	Jobs           []*job
	Actions        []action
	Labels         []*label
	Persons        personCode
	Parcels        *parcelCode
	Books          bookCode
	// Grants has the access to each method for curious users.
	Grants map[string]grant
	// AssignsOuterVariable is a mistake, because the replay of a run skips the assignment.
	AssignsOuterVariable bool
}

// data is the model of everything that outlives a push.
type data struct {
	now time.Time
	// rows has the rows of each table by their keys.
	rows   map[string]map[string]row
	timers []*timer
	runs   []*run
	// notes has the count of each text, by part.
	notes   map[string]map[string]int
	effects map[string]int
	// deletions has the count of these events, by the number of the table.
	deletions map[int]int
	// posts has the tags of each post.
	posts  map[int][]string
	logins []*login
	personData
	curiousData
	storedData
	bookData
}

type author struct {
	data
	program *program
	// earlier has the programs to which rollbacks return.
	earlier []*program
	// version is the active version of apply, which a rollback does not lower.
	version    int
	lastNumber int
	// unnamedLoss is the failure of an edit that has lost more than its refusal has listed.
	unnamedLoss error

	plan     Plan
	random   *rand.Rand
	platform Platform
	report   *report.Report
	// check is the part to which a failure is attributed.
	check string
}

type abort struct{}

// firstNumbersMax bounds the numbers of the first version.
const firstNumbersMax = 19

func newAuthor(p Plan) *author {
	a := &author{plan: p, version: 1, lastNumber: firstNumbersMax, data: data{
		now: Origin, rows: map[string]map[string]row{}, notes: map[string]map[string]int{},
		effects: map[string]int{}, deletions: map[int]int{}, posts: map[int][]string{},
	}}
	a.program = &program{Version: 1}
	for _, f := range a.forms() {
		if f.draw != nil {
			a.random = randomFor(p.Seed, "draw "+f.name)
			f.draw(a)
		}
	}
	return a
}

// Execute runs a plan. The report receives at most one finding.
func Execute(p Plan, platform Platform, r *report.Report) {
	a := newAuthor(p)
	a.platform = platform
	a.report = r
	a.check = "first-version"
	defer func() {
		if cause := recover(); cause != nil && cause != (abort{}) {
			panic(cause)
		}
	}()
	a.require(platform.Deploy(a.files(a.program), a.releases()))
	for _, f := range a.forms() {
		if f.prepare != nil {
			f.prepare(a)
		}
	}
	for _, step := range p.Steps {
		r.BeginStep(step.Name)
		a.random = plan.Random(step.Seed)
		a.check = partOf(step.Name)
		if f := find(step.Name); f.edit != nil {
			a.push(f)
		} else {
			f.request(a)
			r.Count("step " + f.name)
		}
	}
	a.audit()
	a.requireNamedLosses()
}

// releases reports whether each version is released. That would refuse most edits of stored values.
func (a *author) releases() bool { return !a.has(unreleased) && !a.has(storedValues) }

func (a *author) has(name string) bool { return slices.Contains(a.plan.Forms, find(name).name) }

func (a *author) forms() []form {
	return slices.DeleteFunc(slices.Clone(catalog), func(f form) bool {
		return !slices.Contains(a.plan.Forms, f.name)
	})
}

func (a *author) audit() {
	for _, isLast := range []bool{false, true} {
		for _, f := range a.forms() {
			if f.audit != nil && f.auditsLast == isLast {
				a.check = partOf(f.name)
				f.audit(a)
			}
		}
	}
}

func (a *author) require(violation error) {
	if violation != nil && a.check == persons {
		violation = fmt.Errorf("%s: %w", a.invariant(), violation)
	}
	if !a.report.Check(report.Check(a.check), violation) {
		panic(abort{})
	}
}

func (a *author) call(x Exchange) Object {
	response, err := a.platform.Call(x)
	a.require(err)
	return response
}

// newNumber returns a number for a name, a field or an id.
func (a *author) newNumber() int {
	a.lastNumber++
	return a.lastNumber
}

func (a *author) oneIn(times int) bool { return a.random.IntN(times) == 0 }

// sometimes draws a number also if the plan lacks the form, so that later choices stay the same.
func (a *author) sometimes(name string) bool { return a.oneIn(2) && a.has(name) }

// pick returns one of the items that meet the conditions, or else the zero value.
func pick[T any](a *author, items []T, conditions ...func(T) bool) (none T) {
	for _, i := range plan.Random(a.random.Uint64()).Perm(len(items)) {
		if !slices.ContainsFunc(conditions, func(meets func(T) bool) bool { return !meets(items[i]) }) {
			return items[i]
		}
	}
	return none
}
