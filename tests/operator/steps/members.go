// Changes of the leader and of the members. Each step ends with the topology's number of nodes.

package steps

import (
	"os"

	"onebox/operator/cluster"
)

var memberSteps = []kind{
	{name: "transfer-leader", run: transferLeader, weight: 3, needs: hasFullReplicas,
		verbs: "cluster transfer", overlaps: true},
	{name: "remove-and-add", run: removeAndAdd, weight: 2, needs: hasPeers,
		verbs: "cluster remove, cluster add"},
	{name: "replace-node", run: replaceNode, weight: 3, needs: hasPeers, verbs: "cluster replace"},
	{name: "grow-and-shrink", run: growAndShrink, weight: 3, needs: hasFullReplicas,
		verbs: "cluster promote, cluster shrink"},
}

func transferLeader(w *world) { w.must("cluster transfer", w.id(w.pick(cluster.Node))) }

func removeAndAdd(w *world) {
	m := w.pick(cluster.Node)
	id := w.id(m)
	w.Delist(m)
	w.must("cluster remove", id)
	w.linger()
	w.must("cluster add", id, "--at", m.Peer)
	w.require(m.Stop())
	w.Enlist(m)
	w.require(w.Start(m))
}

func replaceNode(w *world) {
	lost := w.pick(cluster.Node)
	id := w.id(lost)
	w.retire(lost)
	fresh := w.launch(cluster.Node)
	if w.Topology.Replicas > 0 {
		w.must("cluster remove", id)
	} else {
		w.must("cluster replace", id, w.id(fresh))
	}
}

func growAndShrink(w *world) {
	leaving := w.pick(cluster.Node)
	learner := w.launch(cluster.Node, "ONEBOX_VOTE=false")
	learner.Settings = nil
	w.must("cluster promote", w.id(learner))
	w.heal()
	w.Delist(leaving)
	w.must("cluster shrink", "--keep", cluster.Peers(w.nodes()))
	w.retire(leaving)
}

// retire kills machines, and keeps their disks until the next call.
func (w *world) retire(machines ...*cluster.Machine) {
	for _, m := range w.replaced {
		w.require(os.RemoveAll(m.Data()))
	}
	for _, m := range machines {
		w.Report.Logf("retire %s", m.Name)
		w.Delist(m)
		m.Kill()
	}
	w.replaced = machines
}
