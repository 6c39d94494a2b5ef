// Executes one plan.

package steps

import (
	"fmt"
	"path/filepath"
	"slices"

	"onebox/operator/plan"
	"onebox/operator/report"
	"onebox/operator/service"
)

// Options are the surroundings of one execution.
type Options struct {
	Binaries string
	// Folder is empty, and receives the files of all machines.
	Folder  string
	Builder *service.Builder
	Report  *report.Report
	// ShouldEnd is asked before each step. The final audit still runs.
	ShouldEnd func() bool
}

// Binary returns the path of a service's binary.
func Binary(folder, serviceName string) string {
	if serviceName == plan.TypeScript {
		return filepath.Join(folder, "onebox-server")
	}
	return filepath.Join(folder, serviceName)
}

// Execute runs a plan, and leaves no process behind. Violations go to the report. An error means
// that the plan could not begin.
func Execute(p plan.Plan, options Options) (err error) {
	var kinds []kind
	for _, step := range p.Steps {
		i := slices.IndexFunc(catalog, func(k kind) bool { return k.name == step.Name })
		if i < 0 {
			return fmt.Errorf("there is no step %q", step.Name)
		}
		kinds = append(kinds, catalog[i])
	}
	w, err := newWorld(p.Topology, options)
	if err != nil {
		return err
	}
	defer w.close()
	defer catchAbort()
	w.found()
	for i, k := range kinds {
		if options.ShouldEnd() {
			w.audit()
			return nil
		}
		w.perform(k, p.Steps[i].Seed)
	}
	w.audit()
	w.Report.Count("complete plans")
	return nil
}

func (w *world) perform(k kind, seed uint64) {
	if !k.overlaps {
		w.heal()
	}
	w.Report.BeginStep(k.name)
	if !k.fits(w.Topology) {
		return
	}
	w.random = plan.Random(seed)
	k.run(w)
	w.Report.Count("step " + k.name)
	w.load.Start()
	if w.fault == nil {
		w.linger()
	}
}
