// Runs or shrinks plans, and prints the results.

package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"onebox/operator/plan"
	"onebox/operator/report"
	"onebox/operator/service"
	"onebox/operator/steps"
)

type batch struct {
	options
	bundles string
	builder *service.Builder
	begun   time.Time
}

func newBatch(o options) (b *batch, err error) {
	b = &batch{options: o, begun: time.Now()}
	for _, path := range []*string{&b.binaries, &b.out} {
		if *path, err = filepath.Abs(*path); err != nil {
			return nil, err
		}
	}
	if _, err := exec.LookPath("sqlite3"); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(b.out, 0o755); err != nil {
		return nil, err
	}
	b.bundles, err = os.MkdirTemp(b.out, "bundles-")
	b.builder = service.NewBuilder(steps.Binary(b.binaries, plan.TypeScript), b.bundles)
	return b, err
}

func (b *batch) isOver() bool { return b.budget > 0 && time.Since(b.begun) > b.budget }

func (b *batch) plan(number int) (plan.Plan, error) {
	if b.planFile == "" {
		return steps.Draw(b.seed+uint64(number), b.mix), nil
	}
	text, err := os.ReadFile(b.planFile)
	if err != nil {
		return plan.Plan{}, err
	}
	return plan.Parse(string(text))
}

func (b *batch) runPlans() error {
	counts, err := report.ReadCounts(b.counts)
	if err != nil {
		return err
	}
	counts.Add(steps.Expected(b.mix))
	err = report.Gather(b.jobs, b.wants, b.runPlan, func(result *report.Report) error {
		return b.count(counts, result)
	})
	fmt.Print(counts)
	return cmp.Or(err, b.judge(counts))
}

func (b *batch) wants(number int) bool { return (b.plans == 0 || number < b.plans) && !b.isOver() }

func (b *batch) runPlan(number int) (*report.Report, error) {
	p, err := b.plan(number)
	if err != nil {
		return nil, err
	}
	fmt.Print(p)
	return b.execute(p, func(*report.Report) bool { return b.isOver() })
}

func (b *batch) count(counts report.Counts, result *report.Report) error {
	counts.Add(result.Counts())
	counts["failed plans"] += min(1, len(result.Findings()))
	if b.counts == "" {
		return nil
	}
	return counts.Save(b.counts)
}

func (b *batch) judge(counts report.Counts) error {
	rare := report.Counts{}
	for name := range steps.Expected(b.mix) {
		if counts[name] < b.countMin {
			rare[name] = counts[name]
		}
	}
	return errors.Join(
		report.Expect(counts["failed plans"] == 0, "failed plans: %d", counts["failed plans"]),
		report.Expect(len(rare) == 0, "these counts are below %d:\n%v", b.countMin, rare))
}

func (b *batch) shrinkPlan() error {
	p, err := b.plan(0)
	if err != nil {
		return err
	}
	check := report.Check(b.shrink)
	if !slices.Contains(report.Checks, check) {
		return fmt.Errorf("there is no check %q; use one of %v", check, report.Checks)
	}
	hasFailed := func(r *report.Report) bool { return report.Find(r.Findings(), check) != nil }
	first, err := b.execute(p, hasFailed)
	if err != nil || !hasFailed(first) {
		return cmp.Or(err, fmt.Errorf("cannot shrink the plan: %s has not failed this time", check))
	}
	p.Steps = p.Steps[:report.Find(first.Findings(), check).Step]
	p = plan.Shrink(p, func(smaller plan.Plan) bool {
		if b.isOver() {
			return false
		}
		result, err := b.execute(smaller, hasFailed)
		return err == nil && hasFailed(result)
	})
	path := filepath.Join(b.out, fmt.Sprintf("%d-%s.plan", p.Topology.Seed, check))
	fmt.Printf("the smallest failing plan is in %s:\n%v", path, p)
	return os.WriteFile(path, []byte(p.String()), 0o644)
}
