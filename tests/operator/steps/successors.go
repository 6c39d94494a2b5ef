// Planned changes to a new cluster, which lose no write.

package steps

import (
	"context"
	"os"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/report"
)

var successorSteps = []kind{
	{name: "promote-site", run: promoteSite, weight: 4, needs: hasSite, verbs: "promote"},
	{name: "reset-time", run: resetTime, weight: 1, verbs: "cluster reset-time"},
}

func promoteSite(w *world) {
	site := w.pick(cluster.Site)
	w.halt(site)
	w.mustAt(cluster.Place{Machine: site}, "promote", "--primary", cluster.Peers(w.nodes()))
	w.expectFence(w.nodes())
	w.succeed(site)
}

func resetTime(w *world) {
	killEach(w.nodes())
	heir := w.newMachine(cluster.Node)
	w.must("cluster reset-time", recoveryArguments(w.nodes(), heir)...)
	w.succeed(heir)
}

func recoveryArguments(survivors []*cluster.Machine, heir *cluster.Machine) []any {
	arguments := []any{"--yes", "--to", heir.Data()}
	for _, m := range survivors {
		arguments = append(arguments, "--data", m.Data())
	}
	return arguments
}

// succeed replaces all nodes with a cluster that grows from the data of one machine.
func (w *world) succeed(heir *cluster.Machine) {
	w.retire(w.nodes()...)
	followers := w.Machines(cluster.Gateway, cluster.Mirror)
	first := w.newMachine(cluster.Node)
	w.require(os.Rename(heir.Data(), first.Data()))
	for _, m := range w.Machines() {
		w.Delist(m)
		m.Kill()
		if m.Role == cluster.Site {
			w.require(os.RemoveAll(m.Data()))
		}
	}
	for _, m := range append(followers, first) {
		w.Enlist(m)
	}
	w.require(w.Start(first))
	w.await(func() error { return w.Ready(first) })
	if w.HasKeyring() {
		// The copy may be older than the activation.
		w.must("keyring activate", "--at", first.Peer)
	}
	w.require(w.startEach(followers))
	w.grow()
	if w.Topology.SecondSite {
		// A copy uploads nothing that a site could follow.
		w.heal()
		w.must("resume")
		w.addSite()
	}
	w.resume()
}

// resume ends a recovery.
func (w *world) resume() {
	w.heal()
	w.must("resume")
	if w.Topology.IsTypeScript() {
		w.finishPush()
		w.adoptVersion()
	}
	w.audit()
}

// expectFence sends a write to each node of a cluster that has just been fenced.
func (w *world) expectFence(nodes []*cluster.Machine) {
	for _, m := range nodes {
		reply := w.probe(m, w.load.Plain(lab).Request)
		w.Report.Check(report.ReplacedIsFenced, report.Expect(reply.Err() != nil, "%v", reply))
	}
}

// probe sends a request that need not be answered.
func (w *world) probe(m *cluster.Machine, request cluster.Request) cluster.Reply {
	ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
	defer cancel()
	request.To = m
	return w.SendUntil(ctx, request)
}
