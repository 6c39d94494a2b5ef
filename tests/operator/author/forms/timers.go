// Methods that timers execute, and the model of the stored timers.

package forms

import (
	"fmt"
	"maps"
	"slices"
	"time"
	_ "time/tzdata"
)

func init() {
	register("",
		form{name: "timers", draw: drawJobs, write: writeJobs, elapse: fireTimers, audit: auditNotes,
			loses: timerLosses})
	register("timers",
		form{name: "schedule", request: schedule, weight: 4, isBasic: true},
		form{name: "cancel-timer", request: cancelTimer},
		form{name: "second-timer-method"},
		form{name: "interval"},
		form{name: "calendar"},
		form{name: "catch-up"},
		form{name: "planned-time"},
	)
}

// job is a method that timers execute. All fields of its request are texts.
type job struct {
	Number int
	Fields map[int]naming
	// Key has the numbers of the identifying fields. nil is a mistake: it declares no key.
	Key []int
	// Revision is a constant of the code.
	Revision                    int
	NotesPlannedTime, IsRetired bool
}

type timer struct {
	job    *job
	values map[int]string
	due    time.Time
	// next is nil unless the timer repeats.
	next      func(time.Time) time.Time
	catchesUp bool
}

func (j *job) name() string   { return fmt.Sprint("Bill", j.Number) }
func (j *job) isServed() bool { return !j.IsRetired }

func (j *job) numbers() []int {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(j.Fields)), func(number int) bool {
		return !j.Fields[number].exists()
	})
}

// jobOf returns the version of a timer's method in this program, or nil.
func (p *program) jobOf(t *timer) *job {
	for _, j := range p.Jobs {
		if j.Number == t.job.Number && j.isServed() {
			return j
		}
	}
	return nil
}

// isMeant reports whether a request names the timer. An edit does not make it another timer, so
// only the fields count that identified it when it was set, and still do.
func (t *timer) isMeant(j *job, values map[int]string) bool {
	return j.Number == t.job.Number && !slices.ContainsFunc(j.Key, func(number int) bool {
		return slices.Contains(t.job.Key, number) && values[number] != t.values[number]
	})
}

func drawJobs(a *author) {
	a.program.Jobs = []*job{a.drawJob(1)}
	if a.sometimes("second-timer-method") {
		a.program.Jobs = append(a.program.Jobs, a.drawJob(2))
	}
}

func (a *author) drawJob(number int) *job {
	j := &job{Number: number, Fields: map[int]naming{}, NotesPlannedTime: a.sometimes("planned-time")}
	for i := range 1 + a.random.IntN(2) {
		j.Fields[i+1] = named(fieldName(i + 1))
	}
	j.Key = pick(a, [][]int{{}, {1}, {len(j.Fields)}, j.numbers()})
	return j
}

func writeJobs(a *author, p *program, s *source) {
	s.needNotes()
	for _, j := range p.Jobs {
		if j.isServed() {
			a.writeJob(j, s)
		}
	}
}

func (a *author) writeJob(j *job, s *source) {
	var fields []string
	for _, number := range slices.Sorted(maps.Keys(j.Fields)) {
		fields = append(fields, j.Fields[number].declare("string", number, 0)...)
	}
	code := func(number int) string { return j.Fields[number].Code }
	names := list(each(j.numbers(), code))
	key := when(len(j.Key) > 0, " key: ["+quoted(each(j.Key, code))+"] ")
	s.method(rpc{name: j.name(), options: when(j.Key != nil, "timer: {"+key+"}"),
		grant: onlyService, request: fields})
	s.method(rpc{name: "Schedule" + j.name(), request: slices.Concat(fields, []string{
		"google.protobuf.Timestamp at = 10", "uint32 every = 11", "bool catch_up = 12",
		"string daily = 13"})})
	s.method(rpc{name: "Cancel" + j.name(), request: append(fields, undoesField)})
	calendar := fmt.Sprintf(`  if (daily) {
    const calendar = { every: "day", at: daily, timeZone: "Europe/Berlin" } as const;
    const first = tx.scheduleOn(tx.now(), calendar, %s, { %s }, { catchUp });
    return { text: toDate(first).toISOString() };
  }
`, j.name(), names)
	s.codef(`feature(%[1]s, (tx, { %[2]s }) => {
  tx.record(Noted, { part: "timers", text: "%[1]s.%[3]d(" + [%[2]s].join(", ") + ")"%[4]s });
  return {};
});

feature(Schedule%[1]s, (tx, { at, every, catchUp, daily, %[2]s }) => {
%[5]s  tx.schedule(at!, %[1]s, { %[2]s }, every ? { every: hours(every), catchUp } : undefined);
  return {};
});

feature(Cancel%[1]s, (tx, { undoes, %[2]s }) => {
  %[6]s
  return {};
});`, j.name(), names, j.Revision,
		when(j.NotesPlannedTime, " + toDate(tx.plannedFor()!).toISOString()"),
		when(a.has("calendar"), calendar),
		s.undoable("undoes", "tx.cancel("+j.name()+", { "+names+" });"))
}

// takeTimer draws the request of a timer, and removes the stored timers that it names.
func (a *author) takeTimer(j *job) (*timer, Object) {
	t := &timer{job: j, values: map[int]string{}}
	request := Object{}
	random := randomFor(a.random.Uint64(), "values")
	for _, number := range j.numbers() {
		t.values[number] = []string{"", "ann", "ann", "bob"}[random.IntN(4)]
		request[j.Fields[number].Public] = t.values[number]
	}
	a.timers = slices.DeleteFunc(a.timers, func(old *timer) bool { return old.isMeant(j, t.values) })
	return t, request
}

func schedule(a *author) {
	j := pick(a, a.program.Jobs, (*job).isServed)
	if j == nil {
		return
	}
	t, request := a.takeTimer(j)
	x := Exchange{Method: "Schedule" + j.name(), Request: request}
	// The planned time of one execution for several missed times is not modelled.
	t.catchesUp = a.sometimes("catch-up") || j.NotesPlannedTime
	t.due = a.now.Add(time.Duration(a.random.IntN(6))*time.Hour - halfHour)
	request["at"] = t.due
	hours := 1 + a.random.IntN(4)
	if kind := a.random.IntN(5); kind < 2 && a.has("interval") {
		request["every"] = hours
		t.next = func(last time.Time) time.Time { return last.Add(time.Duration(hours) * time.Hour) }
	} else if kind == 2 && a.has("calendar") {
		delete(request, "at")
		request["daily"] = fmt.Sprintf("%02d:30", hours)
		t.next = func(last time.Time) time.Time { return nextInBerlin(last, hours) }
		t.due = t.next(a.now)
		x.want = Object{"text": t.due.Format(isoLayout)}
	}
	if t.next != nil {
		request["catchUp"] = t.catchesUp
	}
	a.timers = append(a.timers, t)
	a.call(x)
	if t.due.Before(a.now) {
		fireTimers(a)
		auditNotes(a)
	}
}

var berlin, _ = time.LoadLocation("Europe/Berlin")

// nextInBerlin returns the next time at which the clocks reach or skip half past an hour.
func nextInBerlin(after time.Time, hour int) time.Time {
	for t := after.Truncate(time.Hour).Add(halfHour); ; t = t.Add(time.Hour) {
		if t.After(after) && t.Add(-time.Hour).In(berlin).Hour() < hour && t.In(berlin).Hour() >= hour {
			return t
		}
	}
}

func cancelTimer(a *author) {
	if j := pick(a, a.program.Jobs, (*job).isServed); j != nil {
		stored := slices.Clone(a.timers)
		_, request := a.takeTimer(j)
		if a.drawUndo(request) {
			a.timers = stored
		}
		a.call(Exchange{Method: "Cancel" + j.name(), Request: request})
	}
}

// fireTimers also fires a timer whose method is gone, because no accepted edit may lose a timer.
func fireTimers(a *author) {
	a.timers = slices.DeleteFunc(a.timers, func(t *timer) (hasEnded bool) {
		j := either(a.program.jobOf(t) == nil, t.job, a.program.jobOf(t))
		values := list(each(j.numbers(), func(number int) string { return t.values[number] }))
		for isFirst := true; t.due.Before(a.now); isFirst = false {
			if isFirst || t.catchesUp {
				a.note("timers", "%s.%d(%s)%s", j.name(), j.Revision, values,
					when(j.NotesPlannedTime, t.due.Format(isoLayout)))
			}
			if t.next == nil {
				return true
			}
			t.due = t.next(t.due)
		}
		return false
	})
}
