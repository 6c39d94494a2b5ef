// Kills, restores and moves during the fill of a push or a rollback.

package main

import (
	"cmp"
	"context"
	"time"

	"onebox/operator/author/forms"
	"onebox/operator/cluster"
	"onebox/operator/report"
)

type versionList struct{ Serving, Filling string }

func (e *execution) Arrange(next forms.Circumstances) { e.circumstances = next }

func (e *execution) versionList() (list versionList, err error) {
	err = e.Send(cluster.Request{Path: cluster.AdminPath + "versions"}).Decode(&list)
	return list, err
}

// attemptDisturbed runs a verb. If that is killed, the cluster must end the fill without it.
func (e *execution) attemptDisturbed(folder, verb string) (refusal string, err error) {
	disturbance, place := e.circumstances.Disturbance, inProject(folder)
	if disturbance == forms.TightFill {
		return e.attemptOnTightDisk(folder, verb)
	}
	until, kill := context.WithCancel(context.Background())
	defer kill()
	place.Until = until
	done := make(chan cluster.Result, 1)
	go func() { done <- e.RunAt(place, verb) }()
	var seen versionList
	for disturbance != "" && seen.Filling == "" && len(done) == 0 {
		time.Sleep(20 * time.Millisecond)
		seen, _ = e.versionList()
	}
	if seen.Filling == "" {
		return e.judge(<-done)
	}
	e.narrate("during the fill: %s", disturbance)
	e.Report.Count("step " + disturbance)
	if disturbance == forms.MoveInFill {
		moved := e.MoveTenant()
		refusal, err = e.judge(<-done)
		if moved != nil {
			err = cmp.Or(err, e.Await(e.MoveTenant))
		}
		return refusal, err
	}
	kill()
	<-done
	switch disturbance {
	case forms.KillNode:
		err = e.Crash()
	case forms.RestoreFill:
		if err = e.Backup(); err == nil {
			err = e.Restore()
		}
	}
	if err != nil {
		return "", err
	}
	return e.awaitSwitch(folder, verb, seen.Filling)
}

// awaitSwitch repeats a verb to learn why its version does not serve, or because a restore has cancelled it.
func (e *execution) awaitSwitch(folder, verb, version string) (refusal string, err error) {
	var list versionList
	err = e.Await(func() (err error) {
		list, err = e.versionList()
		view, _ := e.View(e.node)
		return cmp.Or(err, report.Expect(list.Filling == "" || view.Shows("fillStopped"),
			"version %s is still being filled", version))
	})
	if err != nil || list.Serving == version {
		// The command would wait for the routes.
		return "", cmp.Or(err, e.Await(func() error { return e.hasPublished(version) }))
	}
	refusal, err = e.judge(e.RunAt(inProject(folder), verb))
	mayCancel := e.circumstances.Disturbance == forms.RestoreFill
	return refusal, cmp.Or(err, report.Expect(refusal != "" || mayCancel, "the cluster has given up a valid fill"))
}

func (e *execution) hasPublished(version string) error {
	var list struct {
		Nodes []struct{ Versions map[string]string }
	}
	err := e.Send(cluster.Request{Path: cluster.AdminPath + "versions"}).Decode(&list)
	return cmp.Or(err, report.Expect(len(list.Nodes) > 0 && list.Nodes[0].Versions[version] == "published",
		"the node has not published version %s", version))
}
