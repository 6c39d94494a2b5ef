// Tight disks. The node gets a `disk_free_min` near the free space, so nothing is mounted.

package main

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"onebox/operator/author/forms"
	"onebox/operator/cluster"
	"onebox/operator/report"
)

const (
	// missingBytes is more than other programs free during a step.
	missingBytes = 20 << 30
	// roomBytes is left for writes during a tight fill.
	roomBytes = 256 << 20
	// pauseMax ends a push whose fill waits for space.
	pauseMax = 5 * time.Second
)

func (e *execution) freeBytes() int64 {
	var volume syscall.Statfs_t
	syscall.Statfs(e.Folder, &volume)
	return int64(volume.Bavail) * volume.Bsize
}

// freeOfOthers changes only through other programs on the volume.
func (e *execution) freeOfOthers() int64 {
	bytes := e.freeBytes()
	filepath.WalkDir(e.node.Data(), func(path string, _ fs.DirEntry, _ error) error {
		var file syscall.Stat_t
		syscall.Lstat(path, &file)
		bytes += file.Blocks * 512
		return nil
	})
	return bytes
}

// restartWithFreeMin takes 0 for the default.
func (e *execution) restartWithFreeMin(bytes int64) error {
	e.narrate("set disk_free_min to %d, with %d bytes free", bytes, e.freeBytes())
	e.diskFreeMin = bytes
	return e.Crash()
}

func (e *execution) tick() cluster.Reply {
	return e.Send(cluster.Request{Tenant: e.tenant, Path: "/v1/" + forms.Tick, Body: forms.Object{}})
}

// ExhaustDisk does not wait for readiness, which a full node may lack.
func (e *execution) ExhaustDisk() error {
	e.narrate("raise disk_free_min above the free space")
	e.diskFreeMin = e.freeBytes() + missingBytes
	if err := e.relaunch(); err != nil {
		return err
	}
	return cmp.Or(e.expectUnhealthy(), e.restartWithFreeMin(0))
}

// expectUnhealthy also accepts a node that refuses to start, and names the setting.
func (e *execution) expectUnhealthy() error {
	err := e.Await(func() error {
		write := e.tick()
		return report.Expect(write.Status == http.StatusTooManyRequests || !e.node.IsRunning(),
			"a write on a full disk gets %v", write)
	})
	if err != nil {
		return err
	}
	if !e.node.IsRunning() {
		reason := e.node.LastLine()
		return report.Expect(strings.Contains(reason, "disk_free_min"), "the node has exited: %s", reason)
	}
	return e.Await(func() error {
		health := e.Send(cluster.Request{Path: cluster.AdminPath + "health"})
		return report.Expect(health.Status == http.StatusServiceUnavailable,
			"the disk is full and writes are refused, but the health is %v", health)
	})
}

// attemptOnTightDisk writes during a verb, which may fail or pause. It repeats the verb with space.
func (e *execution) attemptOnTightDisk(folder, verb string) (refusal string, err error) {
	before := e.freeOfOthers()
	if err := e.restartWithFreeMin(max(1, e.freeBytes()-roomBytes)); err != nil {
		return "", err
	}
	isConclusive := e.tick().Err() == nil
	place := inProject(folder)
	until, kill := context.WithCancel(context.Background())
	defer kill()
	place.Until = until
	done := make(chan cluster.Result, 1)
	go func() { done <- e.RunAt(place, verb) }()
	for idleAt := time.Now(); len(done) == 0 && time.Since(idleAt) < pauseMax; {
		write := e.tick()
		isConclusive = isConclusive && before-e.freeOfOthers() < roomBytes/4
		if write.Status == http.StatusTooManyRequests && isConclusive {
			err = fmt.Errorf("a fill has taken the space of writes: %v", write)
		}
		if list, _ := e.versionList(); list.Filling == "" {
			idleAt = time.Now()
		}
		time.Sleep(50 * time.Millisecond)
	}
	kill()
	result := <-done
	e.narrate("  -> on a tight disk\n%s\n", indent(result.Text))
	e.Report.Count("step " + forms.TightFill)
	if err = cmp.Or(err, e.restartWithFreeMin(0)); err != nil || result.Err == nil {
		return "", err
	}
	return e.judge(e.RunAt(inProject(folder), verb))
}
