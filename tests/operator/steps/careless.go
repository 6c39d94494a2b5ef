// Disasters with a careless operator. A command is refused, or loses only what it has named.

package steps

import (
	"cmp"
	"context"
	"net/http"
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

var carelessSteps = []kind{
	{name: "careless-recovery", run: carelessRecovery, weight: 30, isCareless: true,
		needs: func(t plan.Topology) bool { return hasArchive(t) && hasFullReplicas(t) }},
	{name: "restore-twice", run: restoreTwice, weight: 15, needs: hasArchive, isCareless: true},
	{name: "inspect-fenced", run: inspectFenced, weight: 20, needs: hasSite, isCareless: true},
	{name: "careless-backup", run: carelessBackup, weight: 8, needs: hasArchive, isCareless: true},
	{name: "careless-upkeep", run: carelessUpkeep, weight: 10, isCareless: true},
}

// beyondModel has the flags that accept a cluster whose partitions do not fit each other.
var beyondModel = []string{"--allow-inconsistent", "--allow-misfits", "--allow-missing-events"}

// carelessRecovery loses a majority whose last writes only the archive has.
func carelessRecovery(w *world) {
	w.must("backup", "--to", w.Desk.Archive())
	w.audit()
	w.load.Start()
	lost := w.majority()
	survivors := cluster.Without(w.nodes(), lost...)
	killEach(survivors)
	for _, tenant := range load.Tenants {
		w.load.Perform(context.Background(), w.load.Plain(tenant))
	}
	archived := time.Now()
	w.await(w.archiveHas(archived))
	killEach(lost)
	w.load.Abort()
	acceptLoss := func(o outcome, begun time.Time) {
		named := model.NamedLoss(o.Text, begun)
		if named.Before(archived) && !slices.Contains(o.flags, "--without-archive") {
			named = archived
		}
		w.load.AcceptLoss(named)
	}
	var o outcome
	begun := time.Now()
	if w.flip() {
		w.require(w.startEach(survivors))
		for _, m := range survivors {
			w.await(func() error { return w.Send(cluster.Request{To: m, Path: "/health/live"}).Err() })
		}
		o = w.try(intent{verb: "cluster recover-in-place", avoids: beyondModel,
			arguments: fixed("--yes", "--skip-entries", 5000, "--at", survivors[0].Peer)})
		if text, isRecovered := w.finishInPlace(survivors, o.Text); isRecovered {
			o.Text = text
			acceptLoss(o, begun)
			if slices.Contains(o.flags, "--without-archive") {
				w.renewArchive()
			}
			w.refill(survivors)
			return
		}
		killEach(survivors)
	}
	var heir *cluster.Machine
	whole := w.insist(intent{verb: "cluster recover", avoids: beyondModel, arguments: func() []any {
		heir = w.newMachine(cluster.Node)
		return recoveryArguments(survivors, heir)
	}})
	whole.flags = append(whole.flags, o.flags...)
	acceptLoss(whole, begun)
	w.succeed(heir)
}

func fixed(arguments ...any) func() []any { return func() []any { return slices.Clone(arguments) } }

// restoreTwice serves from one restore, and then prefers another. The first machine boots again.
func restoreTwice(w *world) {
	w.decline(w.pick(cluster.Node))
	w.strike()
	source := []any{"--from", w.Desk.Archive(), "--timeline", w.Timeline, "--fence", "--data"}
	first := w.newMachine(cluster.Copy)
	first.Settings = []string{"ONEBOX_ARCHIVE=" + first.Archive()}
	defer os.RemoveAll(first.Data())
	w.must("restore", append(source, first.Data())...)
	var needs []any
	if w.flip() {
		needs = []any{"--allow-data-loss"}
		w.require(w.Start(first))
		request := w.load.Plain(lab).Request
		request.To = first
		w.await(w.answers(request, http.StatusOK))
		w.linger()
		first.Kill()
	}
	var heir *cluster.Machine
	arguments := func() []any {
		heir = w.newMachine(cluster.Node)
		return append(slices.Clone(source), heir.Data())
	}
	o := w.insist(intent{verb: "restore", avoids: beyondModel, needs: needs, arguments: arguments})
	w.load.AcceptLoss(model.NamedLoss(o.Text, time.Now()))
	w.succeed(heir)
	w.require(w.Start(first))
	defer first.Kill()
	for end := time.Now().Add(returnDuration); time.Now().Before(end); w.linger() {
		w.expectFence([]*cluster.Machine{first})
	}
}

// inspectFenced restarts the old primary after a promotion, reads it, and backs it up.
func inspectFenced(w *world) {
	site := w.pick(cluster.Site)
	w.halt(site)
	w.insist(intent{place: cluster.Place{Machine: site}, verb: "promote",
		arguments: fixed("--primary", cluster.Peers(w.nodes())),
		avoids:    append(slices.Clone(beyondModel), "--allow-data-loss")})
	w.load.Abort()
	w.expectFence(w.nodes())
	if w.flip() {
		killEach(w.nodes())
		w.require(w.startEach(w.nodes()))
	}
	w.Report.Eventually(report.FencedIsReadable, func() error {
		request := w.load.ValuesRequest(w.tenant())
		request.To, request.IsStale = w.pick(cluster.Node), true
		return w.Send(request).Err()
	})
	w.Report.Eventually(report.FencedIsReadable, func() error {
		file := w.Desk.Path(w.load.Name("backup"))
		return w.Run("backup", "--to", file, "--at", w.pick(cluster.Node).Peer).Err
	})
	w.expectFence(w.nodes())
	w.succeed(site)
}

// carelessBackup may lack the mount of the archive. A backup that succeeds has all events.
func carelessBackup(w *world) {
	m := w.pick(cluster.Node)
	for _, it := range []*cluster.Machine{m, w.Desk} {
		w.require(w.Mount(it, plan.Pick(w.random, cluster.EmptyStore, cluster.SharedStore)))
	}
	begun := time.Now()
	var file string
	o := w.try(intent{verb: "backup", avoids: beyondModel, arguments: func() []any {
		file = w.Desk.Path(w.load.Name("backup"))
		return []any{"--to", file, "--at", m.Peer}
	}})
	w.require(cmp.Or(w.Mount(m, cluster.SharedStore), w.Mount(w.Desk, cluster.SharedStore)))
	if o.Err != nil {
		return
	}
	restored := w.newMachine(cluster.Copy)
	defer os.RemoveAll(restored.Data())
	w.mustAt(cluster.Place{Machine: restored}, "restore", "--from", file, "--data", restored.Data())
	w.require(w.Start(restored))
	defer restored.Kill()
	w.Report.Eventually(report.Restorable, func() error {
		state, err := w.load.State(restored, load.Tenants...)
		tenant := w.tenant()
		events, failure := w.load.Events(restored, tenant)
		if !w.load.LacksOldEvents {
			failure = cmp.Or(failure, model.Cover(events, state, tenant, w.load.Plain(tenant).Table))
		}
		return cmp.Or(err, failure, w.load.CheckCopy(state, begun))
	})
}

// carelessUpkeep types recoveries and clean-ups at a healthy cluster, which must lose nothing.
func carelessUpkeep(w *world) {
	m := w.pick(cluster.Node)
	intents := []intent{
		{verb: "cluster recover-in-place", arguments: fixed("--yes", "--at", m.Peer)},
		{verb: "cluster recover", arguments: func() []any {
			return recoveryArguments([]*cluster.Machine{m}, w.newMachine(cluster.Copy))
		}},
		{verb: "restore", arguments: fixed("--from", w.writeBackup(), "--data", m.Data())},
	}
	if w.Topology.Archive {
		intents = append(intents, intent{verb: "archive prune", arguments: fixed("--yes",
			"--timeline", w.Timeline, "--before", time.Now().UTC().Format(time.RFC3339))})
	}
	i := plan.Pick(w.random, intents...)
	o := w.try(i)
	isHarmless := o.Err != nil || i.verb == "archive prune" || strings.Contains(o.Text, "none needs")
	w.Report.Check(report.RefusedOrPlanned, report.Expect(isHarmless,
		"`%s` succeeds at a healthy cluster: %s", i.verb, o.Text))
	w.expectProduction()
	w.audit()
}
