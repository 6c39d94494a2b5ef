// Pushes, trials and rollbacks. The cluster may refuse each, and must then keep its version.

package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/plan"
	"onebox/operator/report"
	"onebox/operator/service"
)

var versionSteps = append(pushSteps(),
	kind{name: "rollback", run: rollback, weight: 3, needs: isTypeScript, verbs: "rollback",
		overlaps: true},
	kind{name: "trial", run: trial, weight: 3, needs: isTypeScript, overlaps: true},
	kind{name: "break-project", run: breakProject, weight: 2, needs: isTypeScript},
)

// pushSteps has one step for each kind of edit. The author regrets half of the pushes.
func pushSteps() (kinds []kind) {
	for _, name := range slices.Sorted(maps.Keys(service.Changes)) {
		run := func(w *world) {
			if w.push(w.edit(name)) && w.flip() {
				w.linger()
				w.linger()
				rollback(w)
			}
		}
		kinds = append(kinds, kind{name: "push-" + name, run: run, weight: 4, needs: isTypeScript,
			verbs: "push", overlaps: true})
	}
	return kinds
}

func (w *world) edit(change string) service.Version {
	next := w.version
	service.Changes[change](&next, w.random)
	return next
}

func (w *world) checkout(version service.Version) cluster.Place {
	bundle, err := w.builder.Bundle(version)
	w.require(err)
	w.Report.Logf("check out %+v", version)
	return cluster.Place{Service: bundle}
}

// push reports whether the cluster has accepted the version.
func (w *world) push(next service.Version) bool {
	place := w.checkout(next)
	var replay string
	if w.Topology.Archive && next.Defect == "" && w.fault == nil {
		replay = w.RunAt(place, "replay", "--timeline", w.Timeline).Text
	}
	isAccepted := w.attempt(place, "push")
	if isAccepted {
		w.version = next
	}
	if isAccepted && replay != "" {
		w.Report.Check(report.ReplayAccepts,
			report.Expect(!strings.Contains(replay, "INTERNAL"), "%s", replay))
	}
	w.expectVersion(w.version, load.Tenants...)
	return isAccepted
}

// attempt repeats a failed verb once in a healthy cluster. A second failure is a refusal.
func (w *world) attempt(place cluster.Place, verb string, arguments ...any) bool {
	if w.RunAt(place, verb, arguments...).Err == nil {
		return true
	}
	w.heal()
	if w.RunAt(place, verb, arguments...).Err == nil {
		return true
	}
	w.Report.Count("refused " + verb)
	return false
}

func rollback(w *world) {
	w.attempt(cluster.Place{}, "rollback")
	w.adoptVersion()
}

func trial(w *world) {
	next := w.edit(plan.Pick(w.random, "code", "workflow"))
	chosen := w.tenant()
	place := w.checkout(next)
	isAccepted := w.attempt(place, "push", "--tenants", chosen)
	for _, tenant := range load.Tenants {
		if isAccepted && tenant == chosen {
			w.expectVersion(next, tenant)
		} else {
			w.expectVersion(w.version, tenant)
		}
	}
	w.linger()
	w.heal()
	if isAccepted && (w.flip() || !w.attempt(cluster.Place{}, "rollback")) {
		w.insistOn(next)
	}
	w.expectVersion(w.version, load.Tenants...)
}

// insistOn pushes a version that the cluster must accept. It lets open runs end if necessary.
func (w *world) insistOn(next service.Version, flags ...any) {
	if place := w.checkout(next); !w.attempt(place, "push", flags...) {
		w.audit()
		w.mustAt(place, "push", flags...)
	}
	w.version = next
}

// finishPush repeats the push or the rollback that a recovery has reported as unfinished.
func (w *world) finishPush() {
	if !w.HasUnfinishedPush.Swap(false) {
		return
	}
	w.Report.Count("unfinished push")
	if !w.attempt(w.checkout(w.version), "push") && !w.attempt(cluster.Place{}, "rollback") {
		w.insistOn(w.version)
	}
}

// adoptVersion reads the version of one tenant, and expects it everywhere.
func (w *world) adoptVersion() {
	w.await(func() (err error) {
		w.version, err = w.versionAt(nil, lab)
		return err
	})
	w.expectVersion(w.version, load.Tenants...)
}

func (w *world) expectVersion(expected service.Version, tenants ...string) {
	for _, m := range w.Machines(cluster.Node, cluster.Gateway, cluster.Site) {
		for _, tenant := range tenants {
			w.Report.Eventually(report.OneVersion, func() error {
				version, err := w.versionAt(m, tenant)
				return cmp.Or(err, report.Expect(version == expected,
					"%s runs %+v at %s, and not %+v", tenant, version, m.Name, expected))
			})
		}
	}
	if mirror := w.Any(cluster.Mirror); mirror != nil && expected.Field != "" {
		w.Report.Eventually(report.OneVersion, func() error {
			_, err := cluster.QueryFile(mirror.Database(), "select "+expected.Field+" from notes")
			return err
		})
	}
	work := cluster.Request{Tenant: tenants[0], Path: "/v1/work", Body: cluster.Object{}}
	w.Report.Check(report.MethodsKeepCode, w.load.Call(context.Background(), work).Err())
}

func (w *world) versionAt(m *cluster.Machine, tenant string) (version service.Version, err error) {
	var response struct{ Version string }
	request := cluster.Request{To: m, Tenant: tenant, Path: "/v1/version", IsStale: m != nil}
	if err = w.Send(request).Decode(&response); err == nil {
		err = json.Unmarshal([]byte(response.Version), &version)
	}
	return version, err
}

// breakProject operates the cluster from a project in the middle of an edit.
func breakProject(w *world) {
	project := w.Desk.Path(w.load.Name("project"))
	w.require(service.WriteProject(project, w.version))
	file := plan.Pick(w.random, "src/orders.ts", "shop.proto")
	w.require(os.WriteFile(filepath.Join(project, file), []byte("unfinished ("), 0o644))
	verbs := []string{"cluster status", "keys list", "tenant list", "versions", "timers", "messages"}
	for _, verb := range verbs {
		w.Report.Eventually(report.VerbsNeedNoProject, func() error {
			return w.RunAt(cluster.Place{Service: project}, verb).Err
		})
	}
}
