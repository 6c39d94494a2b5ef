// Package report collects the findings of one plan, and counts its verbs, steps and checks.
package report

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"
)

// Finding is the first violation of a check.
type Finding struct {
	Check Check
	// Step is the number of steps that had begun.
	Step int
	Text string
}

// Report is safe for concurrent use.
type Report struct {
	// Patience is the longest wait for a condition.
	Patience time.Duration

	mutex    sync.Mutex
	journal  io.Writer
	step     int
	counts   Counts
	findings []Finding
}

// New returns a report that writes each event to the journal.
func New(journal io.Writer, patience time.Duration) *Report {
	return &Report{Patience: patience, journal: journal, counts: Counts{}}
}

// Logf adds a line to the journal, with a time that matches those in the logs of nodes.
func (r *Report) Logf(format string, values ...any) {
	now := time.Now().UTC().Format("15:04:05.000")
	fmt.Fprintln(r.journal, now, fmt.Sprintf(format, values...))
}

// BeginStep attributes later findings to the next step.
func (r *Report) BeginStep(name string) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.step++
	r.Logf("== step %d: %s", r.step, name)
}

// Count adds one to a count such as "verb backup".
func (r *Report) Count(name string) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.counts[name]++
}

// Check records one execution of a check, and reports whether it has passed.
func (r *Report) Check(check Check, violation error) bool {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.counts["check "+string(check)]++
	if violation != nil && Find(r.findings, check) == nil {
		r.findings = append(r.findings, Finding{check, r.step, violation.Error()})
		r.Logf("FAILED %s: %v", check, violation)
	}
	return violation == nil
}

// Eventually checks that a condition begins to hold. A check that has failed before waits only
// briefly, so that the plan can go on to find other faults.
func (r *Report) Eventually(check Check, condition func() error) bool {
	patience := r.Patience
	if Find(r.Findings(), check) != nil {
		patience /= 10
	}
	return r.Check(check, Await(patience, condition))
}

// Findings returns the findings so far.
func (r *Report) Findings() []Finding {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return slices.Clone(r.findings)
}

// Counts returns the counts so far.
func (r *Report) Counts() Counts {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return maps.Clone(r.counts)
}

// Find returns the finding of a check, or nil.
func Find(findings []Finding, check Check) *Finding {
	for _, finding := range findings {
		if finding.Check == check {
			return &finding
		}
	}
	return nil
}

// Await polls a condition until it holds. The last attempt begins after the time has passed.
func Await(patience time.Duration, condition func() error) error {
	deadline := time.Now().Add(patience)
	for pause := 40 * time.Millisecond; ; pause = min(pause*3/2, time.Second) {
		isLast := time.Now().After(deadline)
		if err := condition(); err == nil || isLast {
			return err
		}
		time.Sleep(pause)
	}
}

// Expect returns an error with the text unless the fact holds.
func Expect(fact bool, format string, values ...any) error {
	if fact {
		return nil
	}
	return fmt.Errorf(format, values...)
}
