// How a careless operator types a command: without a setting or with a wrong one, with further
// flags, interrupted, twice, and again with each flag that an error names.

package steps

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/plan"
)

// attemptsMax is the number of careless attempts before the operator reads the manual.
const attemptsMax = 3

var (
	// A switch is a flag without a value.
	helpSwitch  = regexp.MustCompile(`(?m)^ +(?:-\w, )?(--[a-z-]+)(?:$|  )`)
	advisedFlag = regexp.MustCompile("\\badd `?(--[a-z-]+)")
)

// intent is a command as the operator means it.
type intent struct {
	place cluster.Place
	verb  string
	// arguments is called for each attempt, so that it can name a new directory.
	arguments func() []any
	// avoids has the flags that would ask for another procedure.
	avoids []string
	// needs has the flags of the right command that the first attempts lack.
	needs []any
}

// outcome is the result of the last attempt, with the text and the added flags of all attempts.
type outcome struct {
	cluster.Result
	flags []string
}

// fumble runs a command with one mistake, and follows the advice in its errors.
func (w *world) fumble(i intent, o *outcome) {
	place, flags := i.place, []string(nil)
	ctx, cancel := context.WithTimeout(context.Background(),
		time.Duration(50+w.random.IntN(2500))*time.Millisecond)
	defer cancel()
	switch mistake := plan.Pick(w.random, "omit", "omit", "swap", "flags", "interrupt", "none"); mistake {
	case "omit":
		place.Omits = plan.Pick(w.random, "ONEBOX_ARCHIVE", "ONEBOX_ARCHIVE", "ONEBOX_ARCHIVE",
			"ONEBOX_KEYRING", "ONEBOX_MASTER_KEY", "ONEBOX_SETTINGS", "ONEBOX_SERVICE")
	case "swap":
		place.Setting = plan.Pick(w.random, "ONEBOX_ARCHIVE=file://"+w.Path(string(cluster.BrokenStore)),
			"ONEBOX_ARCHIVE=file://"+w.Path(string(cluster.EmptyStore)),
			"ONEBOX_KEYRING="+w.Path(string(cluster.EmptyStore)))
	case "flags":
		flags = slices.DeleteFunc(w.switches(i), func(string) bool { return w.random.IntN(3) > 0 })
	case "interrupt":
		place.Until = ctx
	}
	for isNew := true; isNew; {
		arguments := i.arguments()
		for _, flag := range flags {
			if !slices.Contains(arguments, any(flag)) {
				arguments = append(arguments, flag)
			}
		}
		result := o.add(w.RunAt(place, i.verb, arguments...), flags)
		if result.Err == nil {
			if w.random.IntN(4) == 0 {
				o.Text += w.RunAt(place, i.verb, arguments...).Text
			}
			return
		}
		isNew = false
		for _, match := range advisedFlag.FindAllStringSubmatch(result.Text, -1) {
			if !slices.Contains(flags, match[1]) && !slices.Contains(i.avoids, match[1]) {
				flags, isNew = append(flags, match[1]), true
			}
		}
	}
}

func (o *outcome) add(result cluster.Result, flags []string) cluster.Result {
	o.Out, o.Text, o.Err = result.Out, o.Text+"\n"+result.Text, result.Err
	o.flags = append(o.flags, flags...)
	return result
}

// try gives up after some careless attempts.
func (w *world) try(i intent) (o outcome) {
	for range attemptsMax {
		if w.fumble(i, &o); o.Err == nil {
			break
		}
	}
	return o
}

// insist ends with the right command, which must work whatever the mistakes have left.
func (w *world) insist(i intent) outcome {
	o := w.try(i)
	if o.Err != nil {
		w.await(func() error {
			return o.add(w.RunAt(i.place, i.verb, append(i.arguments(), i.needs...)...), nil).Err
		})
	}
	return o
}

// switches reads the flags of a verb from its help, so that new ones are drawn at once.
func (w *world) switches(i intent) (flags []string) {
	help := w.Help(i.verb)
	for _, match := range helpSwitch.FindAllStringSubmatch(help, -1) {
		if flag := strings.TrimSpace(match[1]); flag != "--help" && !slices.Contains(i.avoids, flag) {
			flags = append(flags, flag)
		}
	}
	return flags
}
