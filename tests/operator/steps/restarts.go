// Planned stops of single processes.

package steps

import (
	"context"
	"fmt"
	"net/http"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/report"
)

var restartSteps = []kind{
	{name: "audit", run: (*world).audit, weight: 2},
	{name: "restart", run: restart, weight: 4},
	{name: "drain", run: drain, weight: 2, needs: hasPeers, verbs: "cluster drain"},
	{name: "rolling-restart", run: rollingRestart, weight: 2},
	{name: "stop-minority", run: stopMinority, weight: 2, needs: hasPeers},
}

// restart compares a process that has lived through the plan with one that has just started.
func restart(w *world) {
	w.audit()
	m := w.pick(cluster.Node, cluster.Gateway, cluster.Site)
	before := w.interview(m)
	w.halt(m)
	w.require(w.Start(m))
	w.heal()
	w.Report.Eventually(report.RestartKeepsAnswers, func() error {
		for i, after := range w.interview(m) {
			if after != before[i] {
				return fmt.Errorf("before: %v; after: %v", before[i], after)
			}
		}
		return nil
	})
}

func (w *world) interview(m *cluster.Machine) (replies []cluster.Reply) {
	requests := []cluster.Request{{Path: "/"}, {Path: "/openapi.json"}}
	if m.Role == cluster.Node {
		requests = append(requests, cluster.Request{Path: cluster.AdminPath + "schema"},
			cluster.Request{Path: cluster.AdminPath + "sql"})
	}
	for _, request := range append(requests, w.load.Queries()...) {
		request.To = m
		request.IsStale = m.Role == cluster.Site
		replies = append(replies, w.load.Call(context.Background(), request))
	}
	return replies
}

func drain(w *world) {
	m := w.pick(cluster.Node)
	w.must("cluster drain", w.id(m))
	w.require(m.AwaitExit())
	w.require(w.Start(m))
}

func rollingRestart(w *world) {
	for _, m := range w.Machines() {
		w.require(m.Stop())
		w.require(w.Start(m))
		w.heal()
	}
}

// stopMinority tests the claim of `cluster wait`: the cluster survives the loss of any node.
func stopMinority(w *world) {
	w.must("cluster wait")
	m := w.pick(cluster.Node)
	m.Kill()
	w.expectService(load.Tenants, cluster.Without(w.Machines(cluster.Node, cluster.Gateway), m))
	for _, tenant := range load.Tenants {
		w.load.Perform(context.Background(), w.load.Plain(tenant))
	}
	w.require(w.Start(m))
}

func (w *world) expectService(tenants []string, machines []*cluster.Machine) {
	for _, tenant := range tenants {
		request := w.load.ValuesRequest(tenant)
		for _, request.To = range machines {
			w.Report.Eventually(report.MajorityServes, w.answers(request, http.StatusOK))
		}
	}
}

// halt ends a process in either way.
func (w *world) halt(m *cluster.Machine) {
	if w.flip() {
		w.require(m.Stop())
	}
	m.Kill()
}
