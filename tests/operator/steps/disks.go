// Damaged, missing and lost files of one node.

package steps

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/model"
	"onebox/operator/plan"
	"onebox/operator/report"
)

var diskSteps = []kind{
	{name: "lose-disk", run: loseDisk, weight: 2, needs: hasPeers},
	{name: "damage-log", run: damages("log"), weight: 2, needs: hasPeers},
	{name: "damage-checkpoint", run: damages("checkpoint"), weight: 2, needs: hasPeers},
	{name: "damage-other-file", run: damages("other"), weight: 2, needs: hasPeers},
	{name: "damage-history", run: damages("history"), weight: 4, needs: hasPeers, isDisaster: true},
}

func loseDisk(w *world) { w.replaceDisk(w.pick(cluster.Node)) }

func damages(class string) func(*world) { return func(w *world) { w.damageNode(class) } }

func classify(path string) string {
	switch {
	case filepath.Base(filepath.Dir(path)) == "history":
		return "history"
	case filepath.Ext(path) == ".seg":
		return "log"
	case strings.Contains(filepath.Base(path), "checkpoint"):
		return "checkpoint"
	}
	return "other"
}

// damageNode accepts a node that stops or reports a problem. A node that counts as healthy must
// have all rows and events. The disk is then replaced, so that hidden damage does not add up.
func (w *world) damageNode(class string) {
	m := w.pick(cluster.Node)
	w.halt(m)
	w.damage(m, class)
	w.startImpaired(m)
	begun := time.Now()
	w.Report.Eventually(report.CopiesAgree, func() error {
		if w.Healthy() != nil || w.isBlamed(m) {
			return nil
		}
		state, err := w.load.State(m, load.Tenants...)
		err = cmp.Or(err, w.load.Writes().Until(begun).Survive(state))
		for _, tenant := range load.Tenants {
			events, failure := w.load.Events(m, tenant)
			err = cmp.Or(err, failure, model.HaveNoGaps(events))
		}
		return report.Expect(err == nil, "the damaged %s counts as healthy: %v", m.Name, err)
	})
	w.replaceDisk(m)
}

// startImpaired gives a node time to become healthy, and accepts that it does not.
func (w *world) startImpaired(m *cluster.Machine) {
	w.require(w.Start(m))
	report.Await(w.Report.Patience/6, func() error {
		return report.Expect(!m.IsRunning() || w.Healthy() == nil, "the node is starting")
	})
}

// isBlamed reports whether a node shows a problem of its own, other than that of a busy machine.
func (w *world) isBlamed(m *cluster.Machine) bool {
	view, _ := w.View(m)
	for _, problem := range view.Problems {
		if problem.Node == view.Node && !strings.HasSuffix(problem.Kind, "Slow") {
			return true
		}
	}
	return false
}

// damage deletes or truncates one file of a stopped machine, or flips a bit of its content.
func (w *world) damage(m *cluster.Machine, class string) {
	paths := slices.DeleteFunc(cluster.Files(m.Data()), func(path string) bool {
		return classify(path) != class
	})
	if len(paths) == 0 {
		return
	}
	path := plan.Pick(w.random, paths...)
	content, err := os.ReadFile(path)
	w.require(err)
	offset := int(w.random.Float64() * float64(len(bytes.TrimRight(content, "\x00"))))
	for offset < len(content)-1 && content[offset] == 0 {
		offset++
	}
	how := plan.Pick(w.random, "flip", "flip", "truncate", "delete")
	w.Report.Logf("%s %s at %d", how, path, offset)
	switch how {
	case "flip":
		content[offset] ^= 1 << w.random.IntN(8)
		w.require(os.WriteFile(path, content, 0o600))
	case "truncate":
		w.require(os.Truncate(path, int64(offset)))
	case "delete":
		w.require(os.Remove(path))
	}
}

func (w *world) replaceDisk(m *cluster.Machine) {
	m.Kill()
	w.require(os.RemoveAll(m.Data()))
	w.require(w.Start(m))
	w.heal()
}

// saveImage copies the disk of a running machine at one moment, as a cloud provider does.
func (w *world) saveImage(m *cluster.Machine) {
	w.await(func() error {
		m.Freeze()
		defer m.Thaw()
		return cluster.CopyFolder(m.Data(), m.Path("image"))
	})
}
