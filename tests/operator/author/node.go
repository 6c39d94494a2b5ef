// The node of an execution: its clock, its requests and its background work.

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"onebox/operator/author/forms"
	"onebox/operator/cluster"
	"onebox/operator/report"
)

// The lists of waiting work are read one after the other, so one poll can miss work that moves
// between them. A wrong result is final after this many polls in a row without work.
const idlePollsMin = 5

func (e *execution) found() (err error) {
	if e.node, err = e.NewMachine(cluster.Single); err != nil {
		return err
	}
	e.Enlist(e.node)
	if err := e.Restart(forms.Origin); err != nil {
		return err
	}
	key := e.Run("keys create", "author", "--role", "admin", "--role", "events",
		"--at", e.node.Data())
	e.Token = key.Out
	return key.Err
}

func (e *execution) Restart(now time.Time) error {
	e.setClock(now)
	return e.Crash()
}

// setClock takes effect at the next start of the node.
func (e *execution) setClock(now time.Time) {
	e.narrate("set the clock to %s", now.Format(time.RFC3339))
	e.clockAhead = time.Until(now).Truncate(time.Second) + time.Second
	e.processor.setClock(now)
}

// relaunch kills the node, and starts it without waiting for it.
func (e *execution) relaunch() error {
	e.narrate("start the node")
	e.node.Kill()
	e.configureNode()
	return e.Start(e.node)
}

// configureNode sets the settings of the node and of its verbs.
func (e *execution) configureNode() {
	e.node.Settings = []string{
		fmt.Sprintf("ONEBOX_CLOCK_AHEAD_SECONDS=%d", e.clockAhead/time.Second),
		"ONEBOX_ENDPOINTS=provider=" + e.provider.URL + ",bank=" + e.bank.URL +
			",processor=" + e.processor.server.URL,
		"ONEBOX_HEARTBEAT_MS=50",
		// The plan decides whether and when the node gets a keyring.
		"ONEBOX_WITHOUT_KEYRING=true",
	}
	if e.diskFreeMin != 0 {
		e.node.Settings = append(e.node.Settings, fmt.Sprint("ONEBOX_DISK_FREE_MIN=", e.diskFreeMin))
	}
}

func (e *execution) Crash() error {
	if err := e.relaunch(); err != nil {
		return err
	}
	report.Await(e.Report.Patience, func() error {
		return report.Expect(!e.node.IsRunning() || e.Ready(e.node) == nil, "the node is starting")
	})
	return e.Ready(e.node)
}

func (e *execution) Call(x forms.Exchange) (forms.Object, error) {
	if x.IsLagging && e.lagging != nil {
		return e.lagging.Call(x)
	}
	e.requests++
	request := cluster.Request{Tenant: cmp.Or(x.Tenant, e.tenant),
		Path: cmp.Or(x.Path, "/v1/"+x.Method), Body: x.Request, Headers: x.Headers}
	if x.Path == "" {
		request.Key = cmp.Or(x.Key, fmt.Sprint(e.requests))
	}
	var reply cluster.Reply
	report.Await(e.Report.Patience, func() error {
		reply = e.Send(request)
		return report.Expect(!reply.IsTemporary() || !e.node.IsRunning(), "%v", reply)
	})
	if !x.IsAudit {
		e.narrate("%v\n  -> %d %s", x, reply.Status, reply.Body)
	}
	var body forms.Object
	json.Unmarshal([]byte(reply.Body), &body)
	return body, x.Judge(reply.Status, body)
}

func (e *execution) ExpectEffects(want map[string]int) error {
	return forms.CompareCounts("effects at the provider", e.provider.Effects(), want)
}

func (e *execution) Await(condition func() error) error {
	return report.Await(e.Report.Patience, condition)
}

func (e *execution) Settle(condition func() error) (violation error) {
	idlePolls := 0
	timeout := report.Await(e.Report.Patience, func() error {
		if err := e.idle(); err != nil {
			idlePolls = 0
			return err
		}
		idlePolls++
		if violation = condition(); idlePolls < idlePollsMin {
			return violation
		}
		return nil
	})
	return cmp.Or(timeout, violation)
}

// idle returns an error while a timer is due, or a call or a message is under way.
func (e *execution) idle() error {
	var work struct {
		Timers   []struct{ Due *time.Time }
		Calls    []forms.WaitingCall
		Outboxes []struct{ Waiting json.Number }
	}
	for _, route := range []string{"admin/outside-calls", "messages", "admin/timers"} {
		request := cluster.Request{Tenant: e.tenant, Path: "/onebox/v1/" + route}
		if err := e.Send(request).Decode(&work); err != nil {
			return err
		}
	}
	for _, timer := range work.Timers {
		if timer.Due != nil && time.Until(*timer.Due) < e.clockAhead {
			return fmt.Errorf("the timer of %v has not fired", timer.Due)
		}
	}
	for _, outbox := range work.Outboxes {
		if outbox.Waiting != "0" {
			return fmt.Errorf("%s messages wait", outbox.Waiting)
		}
	}
	for _, call := range work.Calls {
		// No restore loses a signal of the runs that call this provider, but onebox cannot know that.
		if e.restores > 0 && call.Endpoint == "provider" && call.IsParked &&
			strings.Contains(call.Error, "for another row or person") {
			e.operate("outside-calls retry", call.Endpoint, call.Number, "--tenant", e.tenant)
		}
	}
	return report.Expect(len(work.Calls) == 0, "these calls wait: %+v", work.Calls)
}
