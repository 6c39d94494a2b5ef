// Replaced machines start again, with their last disks or with old images. They can reach the
// current nodes and the archive.

package steps

import (
	"time"

	"onebox/operator/cluster"
	"onebox/operator/plan"
	"onebox/operator/report"
)

// returnDuration is the time for which the machines receive requests.
const returnDuration = 4 * time.Second

var returnSteps = []kind{
	{name: "old-node-returns", run: oldNodeReturns, weight: 6, needs: hasPeers, isDisaster: true},
	{name: "old-cluster-returns", run: oldClusterReturns, weight: 5, isDisaster: true},
}

func oldNodeReturns(w *world) {
	w.bringBack(replaceNode)
	if w.Topology.Replicas == 0 {
		return
	}
	// With the setting replicas, a node that returns gets a new share, and must be removed again.
	w.await(func() error {
		for _, node := range w.view(nil).Nodes {
			if node.Address == w.replaced[0].Peer {
				w.Run("cluster remove", node.ID)
			}
		}
		return w.Healthy()
	})
}

func oldClusterReturns(w *world) {
	replacements := []func(*world){resetTime}
	if hasPeers(w.Topology) {
		replacements = append(replacements, loseMajority)
	}
	if hasArchive(w.Topology) {
		replacements = append(replacements, restoreArchive)
	}
	w.bringBack(plan.Pick(w.random, replacements...))
}

// bringBack replaces machines, revokes a key that they know, and starts them again.
func (w *world) bringBack(replace func(*world)) {
	token := w.createKey()
	replace(w)
	w.heal()
	w.revoke(token)
	for _, m := range w.replaced {
		if len(cluster.Files(m.Path("image"))) > 0 && w.flip() {
			w.Report.Logf("%s returns to its image", m.Name)
			w.require(cluster.CopyFolder(m.Path("image"), m.Data()))
		}
		w.require(w.Mount(m, cluster.SharedStore))
	}
	w.require(w.startEach(w.replaced))
	defer killEach(w.replaced)
	for end := time.Now().Add(returnDuration); time.Now().Before(end); w.linger() {
		m := plan.Pick(w.random, w.replaced...)
		job := w.load.Plain(lab)
		job.Request.Token = plan.Pick(w.random, token, w.Token)
		if w.probe(m, job.Request).Err() != nil {
			continue
		}
		isForwarded := w.labState()[job.Row] > 0
		w.Report.Check(report.ReplacedIsFenced, report.Expect(isForwarded,
			"the replaced %s acknowledged %v, which the cluster lacks", m.Name, job.Row))
		w.Report.Check(report.KeysRevoked, report.Expect(!isForwarded || job.Request.Token != token,
			"a revoked key wrote to the cluster through the replaced %s", m.Name))
	}
}
