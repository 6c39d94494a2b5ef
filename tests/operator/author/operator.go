// The commands of an operator: erasures, the keyring, restores, moves and the repair of runs.

package main

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"time"

	"onebox/operator/author/forms"
	"onebox/operator/cluster"
)

// operate runs a verb, and adds it to the history.
func (e *execution) operate(verb string, arguments ...any) error {
	result := e.RunAt(cluster.Place{Machine: e.node}, verb, arguments...)
	e.narrate("$ %s %v\n%s", verb, arguments, indent(result.Text))
	return result.Err
}

func (e *execution) Erase(id, kind string) error {
	arguments := []any{id, "--tenant", e.tenant, "--yes"}
	if kind != "" {
		arguments = append(arguments, "--kind", kind)
	}
	if !e.HasKeyring() {
		arguments = append(arguments, "--rows-only")
	}
	return e.operate("person erase", arguments...)
}

func (e *execution) ActivateKeyring() error {
	if err := cmp.Or(e.AddKeyring(), e.Crash()); err != nil {
		return err
	}
	return e.operate("keyring activate")
}

func (e *execution) Backup() error {
	os.Remove(e.Path("backup"))
	return e.operate("backup", "--to", e.Path("backup"))
}

// Restore keeps the keyring of the node.
func (e *execution) Restore() error {
	if err := e.RestorePaused(time.Time{}); err != nil {
		return err
	}
	return e.Resume()
}

func (e *execution) RestorePaused(now time.Time) error {
	e.restores++
	e.isPaused = true
	e.node.Kill()
	if time.Until(now) > e.clockAhead {
		e.setClock(now)
	}
	// The time passes before every other restore, and otherwise before the start of its node.
	if e.restores%2 == 1 {
		e.configureNode()
	}
	if err := os.RemoveAll(e.node.Data()); err != nil {
		return err
	}
	if err := e.operate("restore", "--from", e.Path("backup"), "--data", e.node.Data()); err != nil {
		return err
	}
	return e.Crash()
}

func (e *execution) Pause() error {
	e.isPaused = true
	return e.operate("pause")
}

func (e *execution) Resume() error {
	e.isPaused = false
	return e.operate("resume")
}

func (e *execution) Restores() int { return e.restores }

func (e *execution) CreateTenant() error {
	e.tenant = "acme"
	return e.AddTenant(e.tenant)
}

func (e *execution) MoveTenant() error {
	if !e.hasSecondPartition {
		if err := e.operate("cluster add-partitions", "--total", 2, "--yes"); err != nil {
			return err
		}
		e.hasSecondPartition = true
	}
	move := func() error { return e.operate("tenant move", e.tenant, "--to-partition", (e.moves+1)%2) }
	err := move()
	if err != nil && strings.Contains(err.Error(), "export --dropped") {
		if err = e.operate("migrate finish --wipe-after 1s"); err == nil {
			err = e.Await(move)
		}
	}
	if err == nil {
		e.moves++
	}
	return err
}

func (e *execution) ShowRun(id any) (run forms.RunView, err error) {
	reply := e.Send(cluster.Request{Tenant: e.tenant,
		Path: fmt.Sprint("/onebox/v1/admin/workflows?run=", id)})
	err = reply.Decode(&run)
	run.Text = reply.Body
	return run, err
}

func (e *execution) AbandonRun(id any) error {
	return e.operate("workflows abandon", id, "--tenant", e.tenant)
}

func (e *execution) DecideParkedDebit(mayBeExecuted bool) (bool, error) {
	var list struct{ Calls []forms.WaitingCall }
	request := cluster.Request{Tenant: e.tenant, Path: "/onebox/v1/admin/outside-calls"}
	if err := e.Send(request).Decode(&list); err != nil {
		return false, err
	}
	for _, call := range list.Calls {
		if !call.IsParked {
			continue
		}
		verb, arguments := "outside-calls retry", []any{"bank", call.Number, "--tenant", e.tenant}
		if receipt, isKnown := e.bank.receiptOf(call.Key); isKnown && mayBeExecuted {
			verb, arguments = "outside-calls complete", append(arguments, "--response", receipt)
		}
		err := e.operate(verb, arguments...)
		return err == nil, err
	}
	return false, nil
}

func (e *execution) PrintRecords() (text string, err error) {
	verbs := []string{"events --tenant " + e.tenant, "timers --tenant " + e.tenant, "log"}
	if e.hasSecondPartition {
		verbs = append(verbs, "log --partition 1")
	}
	for _, verb := range verbs {
		result := e.RunAt(cluster.Place{Service: e.active()}, verb)
		text += result.Text + "\n"
		err = cmp.Or(err, result.Err)
	}
	return text, err
}
