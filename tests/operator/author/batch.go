// Runs and shrinks plans, and prints the results.

package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"onebox/operator/author/forms"
	"onebox/operator/report"
)

func runBatch(o options) (err error) {
	for _, path := range []*string{&o.binaries, &o.out} {
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return err
	}
	deadline := time.Now().Add(o.budget)
	wants := func(number int) bool {
		isInTime := number == 0 || o.budget == 0 || time.Now().Before(deadline)
		return isInTime && (o.plans == 0 || number < o.plans)
	}
	counts := report.Counts{}
	err = report.Gather(o.jobs, wants, o.runPlan, func(result *report.Report) error {
		counts.Add(result.Counts())
		counts.Add(report.Counts{"plans": 1, "failed plans": len(result.Findings())})
		return nil
	})
	fmt.Print(summary(counts))
	failed := counts["failed plans"]
	return cmp.Or(err, report.Expect(failed == 0, "%d of %d plans failed", failed, counts["plans"]))
}

func (o options) plan(number int) (forms.Plan, error) {
	if o.planFile == "" {
		return forms.Draw(o.seed+uint64(number), o.mix), nil
	}
	text, err := os.ReadFile(o.planFile)
	if err != nil {
		return forms.Plan{}, err
	}
	return forms.Parse(string(text))
}

func (o options) runPlan(number int) (*report.Report, error) {
	p, err := o.plan(number)
	if err != nil {
		return nil, err
	}
	begun := time.Now()
	first, err := o.execute(p)
	if err != nil {
		return nil, err
	}
	text := fmt.Sprintf("seed %d: %.0f s\n", p.Seed, time.Since(begun).Seconds())
	if first.finding() != nil {
		smallest := o.shrinkPlan(p, first)
		finding := smallest.finding()
		text += fmt.Sprintf("  FAILED %s after %d steps: %.1500s\n"+
			"  read:   %s\n  shrink: tests/operator/author/run --binaries %s --plan %s --shrink 5m\n",
			finding.Check, finding.Step, strings.ReplaceAll(finding.Text, "\n", "\n    "),
			smallest.Path("history.txt"), o.binaries, smallest.Path("plan"))
	}
	fmt.Print(text)
	return first.Report, nil
}

// shrinkPlan keeps only the folder of the smallest execution that fails the same check.
func (o options) shrinkPlan(p forms.Plan, smallest *execution) *execution {
	deadline := time.Now().Add(o.shrink)
	check := smallest.finding().Check
	p.Steps = p.Steps[:smallest.finding().Step]
	forms.Shrink(p, check, func(smaller forms.Plan) bool {
		if !time.Now().Before(deadline) {
			return false
		}
		other, err := o.execute(smaller)
		if err != nil {
			return false
		}
		fails := report.Find(other.Report.Findings(), check) != nil
		if fails {
			smallest, other = other, smallest
		}
		os.RemoveAll(other.Folder)
		return fails
	})
	return smallest
}

// summary lists the counts, and then the outcomes of each kind of edit.
func summary(counts report.Counts) string {
	others := report.Counts{}
	edits := map[string]bool{}
	for name, count := range counts {
		if kind, edit, _ := strings.Cut(name, " "); kind == "accepted" || kind == "refused" {
			edits[edit] = true
		} else if kind != "verb" && kind != "check" {
			others[name] = count
		}
	}
	text := others.String() + "\naccepted  refused  edit\n"
	for _, edit := range slices.Sorted(maps.Keys(edits)) {
		text += fmt.Sprintf("%8d %8d  %s\n", counts["accepted "+edit], counts["refused "+edit], edit)
	}
	return text
}
