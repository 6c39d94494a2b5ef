// Conditions that last until the cluster has adapted to them.

package steps

import (
	"cmp"
	"net/http"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/plan"
	"onebox/operator/report"
)

// otherMemory is the cache of the settings, plus the allowance of the manual for all else.
const otherMemory = (32 + 256) << 20

var lastingSteps = []kind{
	{name: "slow-processor", run: slowProcessor, weight: 6, needs: hasPeers, isLasting: true},
	{name: "slow-links", run: slowLinks, weight: 6, needs: hasPeers, isLasting: true},
	{name: "slow-disk", run: slowDisk, weight: 6, needs: hasPeers, isLasting: true},
	{name: "fill-volumes", run: fillVolumes, weight: 10, isLasting: true},
	{name: "bulk-load", run: bulkLoad, weight: 8, needs: isTypeScript, isLasting: true},
}

// slowProcessor lets a leader run for a twentieth of the time, as a quota does.
func slowProcessor(w *world) {
	m, id := w.anyLeader()
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			m.Freeze()
			time.Sleep(95 * time.Millisecond)
			m.Thaw()
			select {
			case <-stop:
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	}()
	defer func() {
		close(stop)
		<-stopped
	}()
	w.leavesSickNode(m, id, "processorSlow")
}

func slowLinks(w *world) {
	m, id := w.anyLeader()
	m.SetLinkDelay(300 * time.Millisecond)
	defer m.SetLinkDelay(0)
	w.leavesSickNode(m, id, "linkSlow")
}

func slowDisk(w *world) {
	m, id := w.anyLeader()
	fault := cluster.Object{"fault": "slowDisk", "seconds": "600"}
	w.call(cluster.Request{To: m, Path: cluster.AdminPath + "faults", Body: fault})
	w.leavesSickNode(m, id, "diskSlow")
	w.require(cmp.Or(m.Stop(), w.Start(m)))
}

// anyLeader first restarts the nodes, which may still report an earlier slowness.
func (w *world) anyLeader() (leader *cluster.Machine, id string) {
	w.restartEach(func(*cluster.Machine) error { return nil })
	id = w.view(nil).Partitions[w.partitionOf(w.tenant())].Leader
	for _, m := range w.nodes() {
		if w.id(m) == id {
			leader = m
		}
	}
	w.require(report.Expect(leader != nil, "no node is the leader %q", id))
	return leader, id
}

func (w *world) leavesSickNode(m *cluster.Machine, id, problem string) {
	w.Report.Logf("%s stays slow", m.Name)
	healthy, partitions := cluster.Without(w.nodes(), m)[0], map[int]bool{}
	for _, tenant := range load.Tenants {
		partitions[w.partitionOf(tenant)] = true
	}
	w.expectProblem("a lasting slowness", problem)
	// Beside a long distance, the cause can be too small for a transfer.
	if w.Topology.RoundTripMs > 20 {
		return
	}
	w.Report.Eventually(report.LeadersLeaveSickNode, func() error {
		view, err := w.View(healthy)
		for number, p := range view.Partitions {
			isLeft := p.Leader != id && p.Leader != "" || !partitions[number]
			err = cmp.Or(err, report.Expect(isLeft, "partition %d has the leader %q", number, p.Leader))
		}
		return err
	})
}

// fillVolumes leaves all nodes less than their minimum, and enlarges the volumes of a majority.
func fillVolumes(w *world) {
	w.restartEach((*cluster.Machine).MountVolume)
	nodes := w.nodes()
	for _, m := range nodes {
		w.require(m.LeaveFree(cluster.DiskFreeMin * int64(plan.Pick(w.random, 40, 70, 95)) / 100))
	}
	w.expectProblem("full volumes", "diskFull")
	w.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	voters := cmp.Or(w.Topology.Replicas, len(nodes))
	staying := (voters - 1) / 2
	for _, m := range nodes[staying:] {
		w.linger()
		w.Report.Eventually(report.FullNodesServe, func() error {
			_, err := w.load.State(nil, w.tenant())
			return err
		})
		w.require(m.LeaveFree(cluster.LargeVolume))
	}
	w.Report.Eventually(report.FullNodesServe, func() error {
		return w.answers(w.load.Plain(lab).Request, http.StatusOK)()
	})
	for _, m := range nodes[:staying] {
		w.require(m.LeaveFree(cluster.LargeVolume))
	}
	w.heal()
	w.restartEach((*cluster.Machine).UnmountVolume)
}

// restartEach changes one stopped node after the other.
func (w *world) restartEach(change func(*cluster.Machine) error) {
	for _, m := range w.nodes() {
		w.require(cmp.Or(m.Stop(), change(m), w.Start(m)))
		w.heal()
	}
}

func (w *world) checkMemory() {
	if !w.Topology.Lasting {
		return
	}
	budget := int64(otherMemory + len(w.view(nil).Partitions)*cluster.DirtyBytesMax)
	for _, m := range w.nodes() {
		used := m.Memory()
		w.Report.Logf("%s uses %d MiB", m.Name, used>>20)
		w.Report.Check(report.MemoryBounded,
			report.Expect(used <= budget, "%s uses %d MiB, and may use %d", m.Name, used>>20, budget>>20))
	}
}
