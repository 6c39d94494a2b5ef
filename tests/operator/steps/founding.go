// Creates the cluster of a topology, with its tenants, users and subscriptions.

package steps

import (
	"context"
	"net/http"
	"regexp"
	"slices"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/outside"
	"onebox/operator/plan"
	"onebox/operator/report"
	"onebox/operator/service"
)

const foundingVerbs = "serve, gateway, mirror, cluster init, keyring create, keys create"

func newWorld(t plan.Topology, options Options) (w *world, err error) {
	w = &world{builder: options.Builder, random: plan.Random(t.Seed + 1<<62)}
	var bundle string
	if t.IsTypeScript() {
		w.version = service.First(w.random)
		if bundle, err = w.builder.Bundle(w.version); err != nil {
			return nil, err
		}
	}
	provider := outside.NewProvider()
	w.Cluster, err = cluster.New(cluster.Options{
		Topology: t, Binary: Binary(options.Binaries, t.Service), Bundle: bundle,
		Folder: options.Folder, ProviderURL: provider.URL, Report: options.Report,
	})
	if err != nil {
		provider.Close()
		return nil, err
	}
	w.load = load.New(w.Cluster, provider, outside.NewReceiver())
	return w, nil
}

func (w *world) close() {
	w.load.Close()
	w.endFault()
	w.Close()
	w.load.Provider.Close()
	w.load.Receiver.Close()
}

// found begins with one node, which has data before the others join.
func (w *world) found() {
	first := w.launch(cluster.Node)
	w.must("cluster init", "--at", first.Peer, "--partitions", w.Topology.Partitions)
	w.Token = w.must("keys create", "operator", "--at", first.Peer,
		"--role", "admin", "--role", "events", "--role", "staff").Out
	for _, user := range load.Users {
		w.load.Tokens[user] = w.keyForLoad(user, "--role", "customer")
	}
	for i, tenant := range append(slices.Clone(load.Tenants), lab) {
		w.createTenant(tenant, i%w.Topology.Partitions)
	}
	for _, tenant := range load.Tenants {
		w.subscribe(tenant, "feed", "beginning")
	}
	w.load.Prepare()
	w.grow()
	w.addSite()
	for range w.Topology.Gateways {
		w.launch(cluster.Gateway)
	}
	if w.Topology.Mirror {
		w.launch(cluster.Mirror)
	}
	w.heal()
	w.load.Start()
	w.linger()
}

// grow gives the first node of a new cluster its peers.
func (w *world) grow() {
	first := w.nodes()[0]
	w.await(func() error { return w.Ready(first) })
	status := w.must("cluster status", "--at", first.Peer).Out
	name := regexp.MustCompile(`cluster ([0-9a-f]{8})`).FindStringSubmatch(status)
	w.require(report.Expect(name != nil, "the status names no cluster: %s", status))
	w.Timeline = name[1]
	w.saveImage(first)
	for range w.Topology.Nodes - 1 {
		w.launch(cluster.Node)
	}
}

func (w *world) addSite() {
	if w.Topology.SecondSite {
		w.heal()
		w.must("backup", "--to", w.Desk.Archive())
		w.launch(cluster.Site)
	}
}

func (w *world) newMachine(role cluster.Role) *cluster.Machine {
	m, err := w.NewMachine(role)
	w.require(err)
	return m
}

func (w *world) launch(role cluster.Role, settings ...string) *cluster.Machine {
	m := w.newMachine(role)
	m.Settings = settings
	w.Enlist(m)
	w.require(w.Start(m))
	return m
}

func (w *world) createTenant(name string, partition int) {
	if name != "default" {
		body := cluster.Object{"name": name, "partition": partition}
		request := cluster.Request{Path: "/onebox/v1/tenants", Body: body}
		reply := w.load.Call(context.Background(), request)
		// A conflict follows an attempt whose response was lost.
		w.require(report.Expect(reply.Err() == nil || reply.Status == http.StatusConflict, "%v", reply))
	}
	w.require(w.load.OpenAccounts(name))
}
