// One execution of a plan in a folder of its own. A failure leaves the plan and the logs there.

package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/plan"
	"onebox/operator/report"
	"onebox/operator/steps"
)

func (b *batch) execute(p plan.Plan, shouldEnd func(*report.Report) bool) (*report.Report, error) {
	if _, err := exec.LookPath(steps.Binary(b.binaries, p.Topology.Service)); err != nil {
		return nil, err
	}
	folder, err := os.MkdirTemp(b.out, fmt.Sprintf("plan-%d-", p.Topology.Seed))
	if err != nil {
		return nil, err
	}
	planFile := filepath.Join(folder, "plan")
	journal, err := os.Create(filepath.Join(folder, "journal.log"))
	if err := cmp.Or(err, os.WriteFile(planFile, []byte(p.String()), 0o644)); err != nil {
		return nil, err
	}
	defer journal.Close()
	begun := time.Now()
	result := report.New(journal, b.patience)
	err = steps.Execute(p, steps.Options{Binaries: b.binaries, Folder: folder, Builder: b.builder,
		Report: result, ShouldEnd: func() bool { return shouldEnd(result) }})
	if err != nil {
		return nil, err
	}
	findings := result.Findings()
	fmt.Printf("seed %d: %d failed checks in %.0f s\n",
		p.Topology.Seed, len(findings), time.Since(begun).Seconds())
	if len(findings) == 0 {
		return result, os.RemoveAll(folder)
	}
	for _, finding := range findings {
		fmt.Printf("  FAILED %s after %d steps: %.600s\n", finding.Check, finding.Step, finding.Text)
	}
	fmt.Printf("  repeat: tests/operator/run --binaries %s --plan %s\n", b.binaries, planFile)
	for _, path := range cluster.Files(folder) {
		if !b.keepsData && path != planFile && filepath.Ext(path) != ".log" {
			os.Remove(path)
		}
	}
	return result, nil
}
