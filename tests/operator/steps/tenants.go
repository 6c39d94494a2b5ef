// Partitions, moves, quotas and erasures.

package steps

import (
	"net/http"

	"onebox/operator/load"
	"onebox/operator/plan"
	"onebox/operator/report"
)

const partitionsMax = 4

var tenantSteps = []kind{
	{name: "add-partition", run: addPartition, weight: 2, verbs: "cluster add-partitions",
		overlaps: true},
	{name: "move-tenant", run: moveTenant, weight: 5, verbs: "tenant move", overlaps: true},
	{name: "rebalance", run: rebalance, weight: 2, verbs: "tenant rebalance", overlaps: true},
	{name: "quota", run: setQuota, weight: 1, verbs: "tenant quota", overlaps: true},
	{name: "erase-tenant", run: eraseTenant, weight: 2, verbs: "tenant erase", overlaps: true},
}

func (w *world) partitions() int { return len(w.view(nil).Partitions) }

func (w *world) partitionOf(tenant string) int {
	var place struct{ Partition int }
	w.await(func() error { return w.Admin("", "move?tenant="+tenant, &place) })
	return place.Partition
}

func addPartition(w *world) {
	if total := w.partitions() + 1; total <= partitionsMax {
		w.must("cluster add-partitions", "--total", total, "--yes")
		w.expect(func() error { return report.Expect(w.partitions() == total, "no new partition") })
	}
}

func moveTenant(w *world) {
	if w.partitions() == 1 {
		addPartition(w)
	}
	count := max(2, w.partitions())
	// The first tenant is the default one, which cannot move.
	tenant := plan.Pick(w.random, load.Tenants[1:]...)
	target := (w.partitionOf(tenant) + 1 + w.random.IntN(count-1)) % count
	w.must("tenant move", tenant, "--to-partition", target)
	w.expect(func() error {
		return report.Expect(w.partitionOf(tenant) == target, "%s has not moved", tenant)
	})
}

func rebalance(w *world) { w.must("tenant rebalance", "--by", "size", "--yes") }

func setQuota(w *world) {
	w.must("tenant quota", lab, "--bytes", 1)
	job := w.load.Plain(lab)
	w.expect(w.answers(job.Request, http.StatusTooManyRequests))
	w.expect(w.holds(job.Row, 0))
	w.must("tenant quota", lab, "--reset")
	w.call(job.Request)
}

func eraseTenant(w *world) {
	tenant := w.load.Name("guest")
	w.createTenant(tenant, w.random.IntN(w.partitions()))
	w.call(w.load.Plain(tenant).Request)
	w.erase(tenant)
}

func (w *world) erase(tenant string) {
	if w.Topology.Encryption {
		w.must("tenant erase", tenant, "--yes")
		w.await(func() error { return w.CopyKeyring(w.nodes()[0], w.Desk) })
	} else {
		w.must("tenant erase", tenant, "--yes", "--rows-only")
	}
	w.expect(w.answers(w.load.Plain(tenant).Request, http.StatusNotFound))
}
