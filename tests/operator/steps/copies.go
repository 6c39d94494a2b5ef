// Backups, exports and the archive. Each copy is taken under load, opened, and checked.

package steps

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/model"
	"onebox/operator/report"
)

var copySteps = []kind{
	{name: "backup", run: backup, weight: 3, verbs: "backup, restore", overlaps: true},
	{name: "export", run: export, weight: 2, verbs: "export", overlaps: true},
	{name: "test-archive", run: testArchive, weight: 2, needs: hasArchive, overlaps: true},
	{name: "prune", run: prune, weight: 2, needs: hasArchive, verbs: "archive prune", overlaps: true},
	{name: "compact", run: compact, weight: 5, needs: hasArchive, overlaps: true,
		verbs: "archive compact, archive drop-originals"},
}

func backup(w *world) {
	begun := time.Now()
	w.Report.Check(report.Restorable, w.testRestore(begun, "--from", w.writeBackup()))
}

func (w *world) writeBackup() (file string) {
	w.await(func() error {
		file = w.Desk.Path(w.load.Name("backup"))
		return w.Run("backup", "--to", file).Err
	})
	return file
}

func export(w *world) {
	begun := time.Now()
	file := w.Desk.Path(w.load.Name("export") + ".sqlite")
	tenant := w.tenant()
	w.must("export", "--tenant", tenant, "--out", file)
	state, err := w.load.StateOfFile(file, "'"+tenant+"'")
	writes := slices.DeleteFunc(w.load.Writes().Until(begun), func(write model.Write) bool {
		return write.Tenant != tenant
	})
	w.Report.Check(report.CopiesAgree, cmp.Or(err, writes.Survive(state)))
}

func testArchive(w *world) {
	w.Report.Eventually(report.Restorable, w.archiveHas(time.Now()))
	w.must("archive verify", "--timeline", w.Timeline)
}

func prune(w *world) {
	w.must("backup", "--to", w.Desk.Archive())
	w.must("archive prune", "--timeline", w.Timeline, "--yes",
		"--before", time.Now().UTC().Format(time.RFC3339))
	testArchive(w)
}

// compact gives up the originals only while no reader needs them, as the manual demands. The verb
// may still refuse, because of a subscription's stored position or of another timeline.
func compact(w *world) {
	w.must("backup", "--to", w.Desk.Archive())
	w.await(func() error {
		result := w.Run("archive compact", "--timeline", w.Timeline)
		// `migrate status` shows the wipe of a dropped table only for the first partition.
		if result.Err != nil && strings.Contains(result.Text, "--wipe-after") {
			w.must("backup", "--to", w.Desk.Archive())
		}
		return result.Err
	})
	if w.flip() {
		w.audit()
		for _, tenant := range load.Tenants {
			w.must("subscription seek", "feed", "now", "--tenant", tenant)
		}
		w.must("backup", "--to", w.Desk.Archive())
		if w.Run("archive drop-originals", "--timeline", w.Timeline, "--yes").Err == nil {
			w.load.LacksOldEvents = true
		}
	}
	testArchive(w)
}

// archiveHas returns the condition that the archive restores all writes before a moment.
func (w *world) archiveHas(moment time.Time) func() error {
	return func() error {
		// An attempt before the next upload would be wasted.
		time.Sleep(700 * time.Millisecond)
		return w.testRestore(moment, "--from", w.Desk.Archive(), "--timeline", w.Timeline)
	}
}

// testRestore serves a restored copy beside the cluster. Its outgoing work stays paused.
func (w *world) testRestore(begun time.Time, source ...any) error {
	m := w.newMachine(cluster.Copy)
	defer os.RemoveAll(m.Data())
	restored := w.RunAt(cluster.Place{Machine: m}, "restore", append(source, "--data", m.Data())...)
	if restored.Err != nil {
		return restored.Err
	}
	return w.testCopy(m, begun)
}

func (w *world) testCopy(m *cluster.Machine, begun time.Time) error {
	w.require(w.Start(m))
	defer m.Kill()
	var state model.State
	err := report.Await(w.Report.Patience, func() (err error) {
		if err = w.Ready(m); err == nil {
			state, err = w.load.State(m, load.Tenants...)
		}
		return err
	})
	return cmp.Or(err, w.load.CheckCopy(state, begun))
}
