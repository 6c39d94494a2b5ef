// The loss of a majority or of all nodes. A write may be lost only if the command names its time.

package steps

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/model"
	"onebox/operator/plan"
	"onebox/operator/report"
)

var disasterSteps = []kind{
	{name: "lose-majority", run: loseMajority, weight: 6, needs: hasPeers, isDisaster: true,
		verbs: "cluster recover"},
	{name: "recover-in-place", run: recoverInPlace, weight: 6, needs: hasPeers, isDisaster: true,
		verbs: "cluster recover-in-place"},
	{name: "restore-archive", run: restoreArchive, weight: 5, needs: hasArchive, isDisaster: true},
	{name: "restore-backup", run: restoreBackup, weight: 2, isDisaster: true},
	{name: "force-promotion", run: forcePromotion, weight: 6, needs: hasSite, isDisaster: true},
	{name: "damage-site", run: damageSite, weight: 4, needs: hasSite, isDisaster: true},
	{name: "unmount-store", run: unmountStore, weight: 3, needs: hasArchive, isDisaster: true},
	{name: "stop-partition", run: stopPartition, weight: 4, needs: hasPeers, isDisaster: true},
}

// decline is the time before a disaster: a machine loses its store, and the operator works on. All
// copies have the earlier steps, because the model covers only the loss of business data.
func (w *world) decline(m *cluster.Machine) {
	if w.Topology.Archive {
		w.must("backup", "--to", w.Desk.Archive())
	}
	w.audit()
	w.load.Start()
	if w.flip() {
		w.Report.Logf("%s loses the store", m.Name)
		w.require(w.Mount(m, cluster.BrokenStore))
	}
	if w.flip() {
		if !w.Topology.Archive && w.partitions() == 1 {
			// The new voters of a partition lack its first events for a moment. These would be lost.
			addPartition(w)
			w.await(w.Healthy)
		}
		moveTenant(w)
	}
	w.linger()
	if w.Topology.IsTypeScript() && w.flip() {
		w.RunAt(w.checkout(w.edit("permissions")), "push")
	}
	w.linger()
}

// strike kills all nodes.
func (w *world) strike() {
	killEach(w.nodes())
	w.load.Abort()
}

// majority returns the smallest majority of a random partition.
func (w *world) majority() (nodes []*cluster.Machine) {
	voters := plan.Pick(w.random, w.view(nil).Partitions...).Voters
	for _, i := range w.random.Perm(len(w.nodes())) {
		if m := w.nodes()[i]; slices.Contains(voters, w.id(m)) && len(nodes) <= len(voters)/2 {
			nodes = append(nodes, m)
		}
	}
	return nodes
}

// killMajority returns the survivors, of which one may be frozen and behind.
func (w *world) killMajority() []*cluster.Machine {
	w.decline(w.pick(cluster.Node))
	lost := w.majority()
	survivors := cluster.Without(w.nodes(), lost...)
	if w.flip() {
		plan.Pick(w.random, survivors...).Freeze()
		w.linger()
	}
	killEach(lost)
	w.linger()
	return survivors
}

func loseMajority(w *world) { w.recoverFrom(w.killMajority()) }

// recoverInPlace recovers the whole cluster only if the command advises that.
func recoverInPlace(w *world) {
	survivors := w.killMajority()
	w.load.Abort()
	for _, m := range w.nodes() {
		w.require(w.Mount(m, cluster.SharedStore))
	}
	for _, m := range survivors {
		m.Thaw()
	}
	begun := time.Now()
	if text, isRecovered := w.finishInPlace(survivors, ""); isRecovered {
		w.load.AcceptLoss(model.NamedLoss(text, begun))
		w.refill(survivors)
	} else {
		w.recoverFrom(survivors)
	}
}

// finishInPlace repeats the recovery until all partitions have one, and extends the earlier output.
func (w *world) finishInPlace(survivors []*cluster.Machine, text string) (string, bool) {
	isRefused := false
	w.await(func() error {
		at := plan.Pick(w.random, survivors...)
		result := w.Run("cluster recover-in-place", "--yes", "--skip-entries", 5000, "--at", at.Peer)
		text += result.Text
		isRefused = result.Err != nil && strings.Contains(result.Text, "`cluster recover`")
		return report.Expect(isRefused || strings.Contains(result.Text, "none needs a recovery") &&
			strings.Contains(text, "recovered partition"), "%s", result.Text)
	})
	return text, !isRefused
}

// refill starts all other machines with empty disks.
func (w *world) refill(survivors []*cluster.Machine) {
	others := cluster.Without(w.Machines(cluster.Node, cluster.Site, cluster.Mirror), survivors...)
	killEach(others)
	for _, m := range others {
		w.require(os.RemoveAll(m.Data()))
	}
	w.require(w.startEach(others))
	w.resume()
}

func (w *world) recoverFrom(survivors []*cluster.Machine) {
	w.strike()
	heir := w.newMachine(cluster.Node)
	w.require(w.Mount(w.Desk, plan.Pick(w.random, cluster.SharedStore, cluster.BrokenStore)))
	begun := time.Now()
	result := w.Run("cluster recover", recoveryArguments(survivors, heir)...)
	w.require(w.Mount(w.Desk, cluster.SharedStore))
	if result.Err != nil {
		result = w.must("cluster recover", recoveryArguments(survivors, heir)...)
	}
	w.load.AcceptLoss(model.NamedLoss(result.Text, begun))
	w.succeed(heir)
}

func restoreArchive(w *world) {
	w.decline(w.pick(cluster.Node))
	w.strike()
	heir := w.newMachine(cluster.Node)
	result := w.must("restore", "--from", w.Desk.Archive(), "--timeline", w.Timeline,
		"--data", heir.Data(), "--fence")
	w.load.AcceptLoss(model.NamedLoss(result.Text, time.Now()))
	w.succeed(heir)
}

func restoreBackup(w *world) {
	begun := time.Now()
	file := w.writeBackup()
	w.linger()
	w.strike()
	heir := w.newMachine(cluster.Node)
	w.must("restore", "--from", file, "--data", heir.Data())
	w.load.AcceptLoss(begun)
	w.succeed(heir)
}

func forcePromotion(w *world) {
	site := w.pick(cluster.Site)
	w.decline(site)
	w.strike()
	w.halt(site)
	place := cluster.Place{Machine: site}
	result := w.RunAt(place, "promote", "--allow-data-loss")
	if result.Err != nil {
		w.require(w.Mount(site, cluster.SharedStore))
		result = w.mustAt(place, "promote", "--allow-data-loss")
	}
	w.load.AcceptLoss(model.NamedLoss(result.Text, time.Now()))
	w.succeed(site)
}

// damageSite promotes a site with a damaged file. Afterwards one of both sites must serve all data.
func damageSite(w *world) {
	site := w.pick(cluster.Site)
	w.require(site.Stop())
	w.damage(site, plan.Pick(w.random, "log", "checkpoint", "checkpoint", "other"))
	if w.RunAt(cluster.Place{Machine: site}, "promote").Err == nil {
		w.succeed(site)
	} else {
		w.replaceDisk(site)
	}
}

// unmountStore starts a node with an empty folder in place of the archive.
func unmountStore(w *world) {
	m := w.pick(cluster.Node)
	w.require(m.Stop())
	w.require(w.Mount(m, cluster.EmptyStore))
	w.startImpaired(m)
	if hasFullReplicas(w.Topology) {
		w.Run("cluster transfer", w.id(m))
	}
	for _, tenant := range load.Tenants {
		w.load.Perform(context.Background(), w.load.Plain(tenant))
	}
	isRestorable := w.archiveHas(time.Now())
	w.Report.Eventually(report.Restorable, func() error {
		if w.Healthy() != nil || w.view(nil).Shows("archiveFailing") {
			return nil
		}
		err := isRestorable()
		return report.Expect(err == nil, "%s lacks its mount and counts as healthy: %v", m.Name, err)
	})
	w.require(m.Stop())
	w.require(w.Mount(m, cluster.SharedStore))
	w.require(w.Start(m))
}

// stopPartition stops a majority of one partition for a while. The tenants of the other partitions
// must be served, also by gateway nodes that start meanwhile.
func stopPartition(w *world) {
	stopped := w.majority()
	var ids, served []string
	for _, m := range stopped {
		ids = append(ids, w.id(m))
	}
	var isUp []bool
	for _, p := range w.view(nil).Partitions {
		left := slices.DeleteFunc(p.Voters, func(id string) bool { return slices.Contains(ids, id) })
		isUp = append(isUp, len(left) > len(p.Voters)/2)
	}
	for _, tenant := range load.Tenants {
		if isUp[w.partitionOf(tenant)] {
			served = append(served, tenant)
		}
	}
	killEach(stopped)
	w.linger()
	for _, m := range w.Machines(cluster.Gateway) {
		if w.flip() {
			m.Kill()
			w.require(w.Start(m))
		}
	}
	w.expectService(served, cluster.Without(w.Machines(cluster.Node, cluster.Gateway), stopped...))
	w.require(w.startEach(stopped))
}
