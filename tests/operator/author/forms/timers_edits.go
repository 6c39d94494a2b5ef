// Edits of the methods that timers execute.

package forms

import "slices"

func init() {
	register("timers",
		form{name: "add-timer-field", edit: editJob(addJobField), weight: 2},
		form{name: "retire-timer-field", edit: editJob(retireJobField), isRisky: true},
		form{name: "rename-timer-field", edit: editJob(renameJobField)},
		form{name: "change-timer-key", edit: editJob(changeKey), isRisky: true},
		form{name: "change-timer-code", edit: editJob(changeJobCode)},
		form{name: "add-timer-method", edit: addJob},
		form{name: "retire-timer-method", edit: retireJob},
		// A stored timer loses its method, or the method gets other identifying fields.
		form{name: "orphaned-timer", hazard: orphansTimer, isBasic: true},
	)
}

func orphansTimer(a *author, next *program) bool {
	return slices.ContainsFunc(a.timers, func(t *timer) bool {
		j := next.jobOf(t)
		return j == nil || !slices.Equal(j.Key, t.job.Key)
	})
}

// timerLosses accepts the loss of a field, but not that of a key or of a method with timers.
func timerLosses(a *author, next *program) (all []Intent) {
	for _, t := range a.timers {
		old, j := a.program.jobOf(t), next.jobOf(t)
		if old == nil || j == nil || orphansTimer(a, next) {
			continue
		}
		for _, number := range old.numbers() {
			if !j.Fields[number].exists() {
				all = append(all, lossOf("timers:"+j.name()).certainIf(t.values[number] != ""))
			}
		}
	}
	for _, j := range next.Jobs {
		if j.IsRetired && !slices.Contains(a.program.RetiredMethods, j.name()) {
			all = append(all, lossOf("responses:Schedule"+j.name(), "responses:Cancel"+j.name()))
		}
	}
	return all
}

func editJob(edit func(*author, *job) bool) func(*author, *program) bool {
	return func(a *author, next *program) bool {
		j := pick(a, next.Jobs, (*job).isServed)
		return j != nil && edit(a, j)
	}
}

func addJobField(a *author, j *job) bool {
	number := a.newNumber()
	j.Fields[number] = named(fieldName(number))
	return true
}

func retireJobField(a *author, j *job) bool {
	number := pick(a, j.numbers(), func(number int) bool { return !slices.Contains(j.Key, number) })
	j.Fields[number] = naming{IsRetired: true}
	return number != 0
}

func renameJobField(a *author, j *job) bool {
	number := pick(a, j.numbers())
	j.Fields[number] = naming{Code: fieldName(a.newNumber()), Public: j.Fields[number].Public}
	return number != 0
}

func changeJobCode(a *author, j *job) bool {
	j.Revision = a.newNumber()
	return true
}

func changeKey(a *author, j *job) bool {
	old := toJSON(j.Key)
	j.Key = slices.DeleteFunc(j.numbers(), func(int) bool { return a.oneIn(2) })
	return toJSON(j.Key) != old
}

func addJob(a *author, next *program) bool {
	next.Jobs = append(next.Jobs, a.drawJob(a.newNumber()))
	return true
}

func retireJob(a *author, next *program) bool {
	j := pick(a, next.Jobs, (*job).isServed)
	if j != nil {
		j.IsRetired = true
		next.RetiredMethods = append(next.RetiredMethods,
			j.name(), "Schedule"+j.name(), "Cancel"+j.name())
	}
	return j != nil
}
