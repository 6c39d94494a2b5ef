// Faults that end by themselves. One fault at a time lasts in the background, while the next steps
// run, so a majority always remains.

package steps

import (
	"cmp"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/plan"
)

var faultSteps = []kind{
	{name: "kill", run: kill, weight: 8},
	{name: "kill-all", run: killAll, weight: 2},
	{name: "freeze", run: freeze, weight: 4},
	{name: "cut-link", run: cutLink, weight: 5, needs: hasPeers},
	{name: "impair-disk", run: impairDisk, weight: 2},
	{name: "fail-store", run: failStore, weight: 3, needs: hasArchive},
	{name: "fail-outside", run: failOutside, weight: 2},
}

// inject begins a fault after a short delay, so that it can hit the middle of the next verb.
func (w *world) inject(what string, begin func(), end func() error) {
	delay := time.Duration(w.random.IntN(200)) * time.Millisecond
	duration := time.Duration(300+w.random.IntN(1700)) * time.Millisecond
	result := make(chan error, 1)
	w.fault = result
	go func() {
		time.Sleep(delay)
		w.Report.Logf("%s for %v", what, duration)
		begin()
		time.Sleep(duration)
		result <- end()
	}()
}

func (w *world) endFault() (err error) {
	if w.fault != nil {
		err = <-w.fault
		w.fault = nil
	}
	return err
}

func kill(w *world) {
	m := w.pick()
	w.inject("kill "+m.Name, m.Kill, func() error { return w.Start(m) })
}

func killAll(w *world) {
	nodes := w.nodes()
	w.inject("kill all nodes", func() { killEach(nodes) }, func() error { return w.startEach(nodes) })
}

func freeze(w *world) {
	m := w.pick()
	w.inject("freeze "+m.Name, m.Freeze, func() error {
		m.Thaw()
		return nil
	})
}

// cutLink separates a node from one peer or from all of them.
func cutLink(w *world) {
	m := w.pick(cluster.Node)
	peers := cluster.Without(w.nodes(), m)
	if w.flip() {
		peers = []*cluster.Machine{plan.Pick(w.random, peers...)}
	}
	w.injectInNodes(cluster.Object{"fault": "cutLink", "node": w.id(m)}, peers...)
}

func impairDisk(w *world) {
	fault := cluster.Object{"fault": plan.Pick(w.random, "slowDisk", "fullDisk")}
	w.injectInNodes(fault, w.pick(cluster.Node))
}

func (w *world) injectInNodes(fault cluster.Object, nodes ...*cluster.Machine) {
	fault["seconds"] = "2"
	for _, m := range nodes {
		w.Report.Logf("inject %v into %s", fault, m.Name)
		w.call(cluster.Request{To: m, Path: cluster.AdminPath + "faults", Body: fault})
	}
	result := make(chan error, 1)
	w.fault = result
	time.AfterFunc(2*time.Second, func() { result <- nil })
}

func failStore(w *world) {
	machines := w.Machines(cluster.Node, cluster.Site)
	w.require(w.mountEach(machines, cluster.BrokenStore))
	w.expectProblem("a failure of the store", "archiveFailing")
	w.inject("fail the store", func() {}, func() error {
		return w.mountEach(machines, cluster.SharedStore)
	})
}

func failOutside(w *world) {
	set := func(isFailing bool) error {
		w.load.Provider.IsFailing.Store(isFailing)
		w.load.Receiver.IsRejecting.Store(isFailing)
		return nil
	}
	w.inject("fail outside systems", func() { set(true) }, func() error { return set(false) })
}

func killEach(machines []*cluster.Machine) {
	for _, m := range machines {
		m.Kill()
	}
}

func (w *world) startEach(machines []*cluster.Machine) (err error) {
	for _, m := range machines {
		err = cmp.Or(err, w.Start(m))
	}
	return err
}

func (w *world) mountEach(machines []*cluster.Machine, store cluster.Store) (err error) {
	for _, m := range machines {
		err = cmp.Or(err, w.Mount(m, store))
	}
	return err
}
