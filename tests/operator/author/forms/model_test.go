package forms

import (
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"onebox/operator/author/losses"
	"onebox/operator/report"
)

// recorder agrees with the model, and refuses the edits that are wrong or always risky.
type recorder struct {
	lines                  []string
	refusesAll, acceptsAll bool
	// namesNothing hides the losses of an accepted edit.
	namesNothing bool
	intents      []Intent
}

func (r *recorder) Deploy(Files, bool) error            { return nil }
func (r *recorder) Rollback() (Outcome, error)          { return Outcome{Refusal: "refused"}, nil }
func (r *recorder) Restart(time.Time) error             { return nil }
func (r *recorder) ExpectEffects(map[string]int) error  { return nil }
func (r *recorder) Settle(condition func() error) error { return condition() }

func (r *recorder) Await(func() error) error      { return nil }
func (r *recorder) Erase(_, _ string) error       { return nil }
func (r *recorder) ActivateKeyring() error        { return nil }
func (r *recorder) Arrange(c Circumstances)       { r.intents = c.Intents }
func (r *recorder) Crash() error                  { return nil }
func (r *recorder) Backup() error                 { return nil }
func (r *recorder) Restore() error                { return nil }
func (r *recorder) Restores() int                 { return 0 }
func (r *recorder) CreateTenant() error           { return nil }
func (r *recorder) MoveTenant() error             { return nil }
func (r *recorder) ShowRun(any) (RunView, error)  { return RunView{}, nil }
func (r *recorder) AbandonRun(any) error          { return nil }
func (r *recorder) PrintRecords() (string, error) { return "", nil }
func (r *recorder) DelayDebits(Delay)             {}
func (r *recorder) HasDelayedDebit() bool         { return true }
func (r *recorder) ReleaseDebits()                {}
func (r *recorder) Debits() map[Debit]int         { return nil }

func (r *recorder) DecideParkedDebit(bool) (bool, error)      { return false, nil }
func (r *recorder) RestorePaused(time.Time) error             { return nil }
func (r *recorder) Pause() error                              { return nil }
func (r *recorder) Resume() error                             { return nil }
func (r *recorder) Treat(string, Treatment)                   {}
func (r *recorder) Release(string)                            {}
func (r *recorder) RetainKeys(string)                         {}
func (r *recorder) Survey(func(Survey) error) (Survey, error) { return Survey{}, nil }

func (r *recorder) Tenant() string                                    { return "default" }
func (r *recorder) AddTenant(string) error                            { return nil }
func (r *recorder) CreateKey(_, _ string, _ []string) (string, error) { return "", nil }
func (r *recorder) RevokeKey(string) error                            { return nil }
func (r *recorder) Follow(Visit) Feed                                 { return r }
func (r *recorder) Next() Reception                                   { return Reception{} }
func (r *recorder) Close()                                            {}

func (r *recorder) StartLagging() error           { return nil }
func (r *recorder) PushLagging() (Outcome, error) { return r.accept(), nil }
func (r *recorder) ExhaustDisk() error            { return nil }
func (r *recorder) Watch(_, _ string) LiveQuery   { return r }
func (r *recorder) Results() ([]Object, bool)     { return nil, false }
func (r *recorder) Forget()                       {}

func (r *recorder) Visit(v Visit) (Reception, error) {
	r.lines = append(r.lines, v.String())
	return Reception{}, nil
}

func (r *recorder) Push(edit string, files Files) (Outcome, error) {
	r.lines = append(r.lines, toJSON(files))
	f := find(edit)
	refuses := r.refusesAll || f != nil && (f.isRisky || f.refusal != "")
	const refusal = "src/shop.ts(1,1): `hidden`, person_kind, `reason`, " + lacksOwner
	return either(refuses && !r.acceptsAll, Outcome{Refusal: refusal}, r.accept()), nil
}

func (r *recorder) accept() (o Outcome) {
	for _, i := range r.intents {
		if i.isCertain && !r.namesNothing {
			o.Accepted = append(o.Accepted, losses.Loss{Name: i.names[0]})
		}
	}
	return o
}

func (r *recorder) CompareMirror() error {
	r.lines = append(r.lines, "mirror")
	return nil
}

func (r *recorder) Call(x Exchange) (Object, error) {
	r.lines = append(r.lines, x.String(), toJSON(x.want), x.refusal)
	rows, _ := x.want["rows"].([]Object)
	return Object{"nextPageToken": when(len(rows) > 0, "more")}, nil
}

func (r *recorder) execute(p Plan) *report.Report {
	result := report.New(io.Discard, 0)
	Execute(p, r, result)
	return result
}

func expect(t *testing.T, got any, want string) {
	t.Helper()
	if toJSON(got) != want {
		t.Errorf("got %s, want %s", toJSON(got), want)
	}
}

func TestSeedsRepeat(t *testing.T) {
	for seed := range uint64(20) {
		var first, second recorder
		result := first.execute(Draw(seed, Mix{Edits: 6}))
		second.execute(Draw(seed, Mix{Edits: 6}))
		if len(result.Findings()) > 0 || !slices.Equal(first.lines, second.lines) {
			t.Fatalf("seed %d fails or varies: %v", seed, result.Findings())
		}
	}
}

func TestSeedsReachEachStep(t *testing.T) {
	for _, f := range catalog {
		for seed := uint64(0); f.isStep(); seed++ {
			mix := Mix{Edits: 2, Only: []string{f.name}}
			counts := new(recorder).execute(Draw(seed, mix)).Counts()
			count := counts["step "+f.name] + counts["accepted "+f.name]
			if count+counts["refused "+f.name+" (risky)"]+counts["refused "+f.name+" (wrong)"] > 0 {
				break
			} else if seed == 200 {
				t.Fatalf("no seed reaches %s", f.name)
			}
		}
	}
}

func TestMirrorIsComparedAfterTheWaitForTimers(t *testing.T) {
	var r recorder
	r.execute(Plan{Seed: 1, Forms: []string{"rows", "mirror", "timers"}})
	expect(t, r.lines[len(r.lines)-1], `"mirror"`)
	expect(t, slices.ContainsFunc(r.lines, func(line string) bool {
		return strings.HasPrefix(line, "CountNotes")
	}), "true")
}

func TestRefusalOfCompatibleEditFails(t *testing.T) {
	r := recorder{refusesAll: true}
	result := r.execute(Draw(1, Mix{Edits: 1, Only: []string{"add-method"}}))
	expect(t, report.Find(result.Findings(), "edits") != nil, "true")
}

func TestAcceptanceOfWrongEditFails(t *testing.T) {
	r := recorder{acceptsAll: true}
	result := r.execute(Draw(1, Mix{Edits: 1, Only: []string{"forget-timer-key"}}))
	expect(t, report.Find(result.Findings(), "edits") != nil, "true")
}

func TestJudgeRejectsOtherResponses(t *testing.T) {
	success := Exchange{want: Object{"text": "", "response": nil}}
	refusal := Exchange{refusal: "f2"}
	expect(t, each([]error{
		success.Judge(200, Object{"text": ""}),
		refusal.Judge(409, Object{"detail": "f2 is taken"}),
		success.Judge(200, Object{}),
		success.Judge(200, Object{"text": "", "response": Object{}}),
		refusal.Judge(500, Object{"detail": "f2 is taken"}),
		refusal.Judge(409, Object{"detail": "taken"}),
		CompareCounts("notes", map[string]int{"extra": 1}, nil),
	}, func(err error) bool { return err == nil }), "[true,true,false,false,false,false,false]")
}

func TestAbsentValueIsInNoRangeAndEqualsNothing(t *testing.T) {
	at := newField(1, "time", inRow)
	before := Object{"before": "2060-03-01T00:00:00Z"}
	expect(t, row{}.isInRange(at, before), "false")
	expect(t, row{1: "1970-01-01T00:00:00Z"}.isInRange(at, before), "true")
	expect(t, row{}.matches(row{}, []*field{at}), "false")
	expect(t, row{}.matches(row{2: ""}, []*field{newField(2, "text", inRow)}), "true")
}

func TestTimerKeepsItsIdentityWhenItsRequestGrows(t *testing.T) {
	stored := timer{job: &job{Fields: map[int]naming{1: named("a")}, Key: []int{1}},
		values: map[int]string{1: "ann"}}
	grown := &job{Fields: map[int]naming{1: named("a"), 2: named("b")}, Key: []int{1, 2}}
	expect(t, stored.isMeant(grown, map[int]string{1: "ann", 2: "gold"}), "true")
	expect(t, stored.isMeant(grown, map[int]string{1: "bob"}), "false")
	a := author{data: data{timers: []*timer{&stored}}}
	expect(t, orphansTimer(&a, &program{Jobs: []*job{grown}}), "true")
	grown.Key = []int{1}
	expect(t, orphansTimer(&a, &program{Jobs: []*job{grown}}), "false")
}

func TestCalendarMovesSkippedTime(t *testing.T) {
	first := nextInBerlin(Origin, 2)
	expect(t, first.In(berlin), `"2060-03-28T03:30:00+02:00"`)
	expect(t, nextInBerlin(first, 2).In(berlin), `"2060-03-29T02:30:00+02:00"`)
}

func TestCancelledRunCleansUpNewestFirst(t *testing.T) {
	a := newAuthor(Plan{Forms: []string{"finally"}})
	a.report = report.New(io.Discard, 0)
	a.program.Actions = []action{
		{Number: 1, Kind: "compensate"}, {Number: 2, Kind: "compensate"}, {Number: 3, Kind: "signal"}}
	r := &run{name: "r", last: "start"}
	a.enter(r, 0)
	clear(a.notes)
	a.end(r, "ABORTED")
	expect(t, slices.Sorted(maps.Keys(a.notes["workflows"])),
		`["r finally","r undoes 1 as number 2","r undoes 2 as number 1"]`)
}
