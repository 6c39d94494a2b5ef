// Package losses reads the refusal of a push or a rollback that would lose something.
package losses

import (
	"regexp"
	"strings"
)

// Loss is one line of a refusal.
type Loss struct {
	// Name is like "notes.title" or "timers:Bill", without the package and the service.
	Name string
	Text string
}

// Refusal lists losses. Any other text gives the zero value.
type Refusal struct {
	Losses []Loss
	// Flag accepts the losses.
	Flag string
}

var (
	flag      = regexp.MustCompile(`(?i)to accept this, add (--accept-loss(?:=(\S+))?)`)
	qualifier = regexp.MustCompile(`\w+\.v\d+\.(\w+/)?`)
	// The model judges the losses of a method together, whichever fields they name.
	method = regexp.MustCompile(`^((?:timers|runs|responses|messages|retries):\w+)\..*`)
)

// Read finds the losses in the output of a verb. A loss that only the flag names has no text.
func Read(output string) (r Refusal) {
	match := flag.FindStringSubmatch(output)
	if match == nil {
		return r
	}
	r.Flag = match[1]
	if match[2] == "" {
		r.Losses = readUnnamed(output)
		return r
	}
	for name := range strings.SplitSeq(match[2], ",") {
		_, rest, _ := strings.Cut(output, "  "+name+": ")
		text, _, _ := strings.Cut(rest, "\n")
		r.Losses = append(r.Losses, Loss{shorten(name), text})
	}
	return r
}

func shorten(name string) string {
	return method.ReplaceAllString(qualifier.ReplaceAllString(name, ""), "$1")
}

// The refusals of release 0.4.0, which have no names.
var (
	unnamedList   = regexp.MustCompile(`would lose stored data.*:\n((?:  .*\n)+)`)
	unnamedFields = regexp.MustCompile(`the rollback would delete the values of (.*);`)
	unnamedTimers = regexp.MustCompile(`the stored timers of (\S+) .*`)
	subject       = regexp.MustCompile(
		`^the (?:rows of table|values of|replay replaces the \w+ rows of table) (\S+)|` +
			`^the replay replaces the backfilled values of (\w+)`)
)

// readUnnamed derives the names from the texts. A loss of another kind has no name.
func readUnnamed(output string) (found []Loss) {
	if match := unnamedList.FindStringSubmatch(output); match != nil {
		for line := range strings.Lines(match[1]) {
			loss := Loss{Text: strings.TrimSpace(line)}
			if names := subject.FindStringSubmatch(loss.Text); names != nil {
				loss.Name = names[1] + names[2]
			}
			found = append(found, loss)
		}
	}
	if match := unnamedFields.FindStringSubmatch(output); match != nil {
		for name := range strings.SplitSeq(match[1], ", ") {
			found = append(found, Loss{name, match[0]})
		}
	}
	if match := unnamedTimers.FindStringSubmatch(output); match != nil {
		found = append(found, Loss{shorten("timers:" + match[1]), match[0]})
	}
	return found
}
