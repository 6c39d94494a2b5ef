// The view of the part `books`: the processor's books, and the rows and work of the tenants.

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"time"

	"onebox/operator/author/forms"
	"onebox/operator/cluster"
	"onebox/operator/report"
)

const (
	surveyInterval = 25 * time.Millisecond
	// One survey can miss work that moves between two lists, so the state is final after this many
	// equal surveys without work. A fault needs more of them.
	equalSurveysMin        = 2
	equalSurveysOfFaultMin = 20
)

func (e *execution) Treat(reference string, t forms.Treatment) {
	if t.Outcome != "" || t.Obstacle != "" {
		e.narrate("the processor will treat %s with %+v", reference, t)
	}
	e.processor.treat(reference, t)
}

func (e *execution) Release(order string) {
	e.narrate("the processor releases %s", order)
	e.processor.release(order)
}

func (e *execution) RetainKeys(order string) { e.processor.retainKeys(order) }

func (e *execution) Survey(judge func(forms.Survey) error) (last forms.Survey, err error) {
	deadline := time.Now().Add(e.Report.Patience)
	for equal := 0; ; time.Sleep(surveyInterval) {
		s, work := e.readSurvey()
		if equal++; work != nil {
			equal = 0
		} else if !reflect.DeepEqual(s, last) {
			equal = 1
		}
		last = s
		if equal >= equalSurveysMin {
			if judge != nil {
				err = judge(s)
			}
			if err == nil || equal == equalSurveysOfFaultMin {
				return s, err
			}
		} else if time.Now().After(deadline) {
			return s, cmp.Or(work, fmt.Errorf("the state keeps changing: %+v", s))
		}
	}
}

// readSurvey returns an error while work can continue.
func (e *execution) readSurvey() (s forms.Survey, work error) {
	s = e.processor.survey()
	s.Postings = map[string]map[string]int{}
	s.Runs = map[string]forms.RunView{}
	s.RefusedMessages = map[string]int{}
	for _, tenant := range forms.BookTenants {
		work = cmp.Or(work, e.surveyWork(tenant, &s), e.surveyOrders(tenant, &s))
	}
	return s, work
}

func (e *execution) surveyWork(tenant string, s *forms.Survey) (work error) {
	var lists struct {
		Timers []struct {
			Due   *time.Time
			Error string
		}
		Outboxes []struct {
			To, Error string
			Waiting   json.Number
		}
		Calls []forms.WaitingCall
	}
	for _, route := range []string{"admin/outside-calls", "messages", "admin/timers"} {
		request := cluster.Request{Tenant: tenant, Path: "/onebox/v1/" + route}
		if err := e.Send(request).Decode(&lists); err != nil {
			return err
		}
	}
	for _, call := range lists.Calls {
		reference, isHeld := e.processor.lookUp(call.Key)
		call.Reference = reference
		s.Calls = append(s.Calls, call)
		work = cmp.Or(work, report.Expect(isHeld || call.IsParked, "this call waits: %+v", call))
	}
	for _, outbox := range lists.Outboxes {
		waiting, _ := outbox.Waiting.Int64()
		if strings.HasSuffix(outbox.To, ".refused") {
			s.RefusedMessages[tenant] += int(waiting)
		} else {
			work = cmp.Or(work, report.Expect(waiting == 0, "messages of %s wait: %+v", tenant, outbox))
		}
	}
	for _, timer := range lists.Timers {
		// The short sleep of a run counts as work.
		isDue := timer.Due != nil && time.Until(*timer.Due) < e.clockAhead+time.Minute
		work = cmp.Or(work, report.Expect(!isDue, "a timer of %s has not fired: %+v", tenant, timer))
	}
	if e.isPaused {
		return nil
	}
	return work
}

func (e *execution) surveyOrders(tenant string, s *forms.Survey) error {
	var lists struct {
		Postings []struct {
			Reference, State, Run string
			Count                 int
		}
		Runs []struct {
			Run string
			forms.RunView
		}
		Next string
	}
	rows := cluster.Request{Tenant: tenant, Path: "/v1/ListPostings", Body: forms.Object{}}
	runs := cluster.Request{Tenant: tenant, Path: "/onebox/v1/admin/workflows"}
	if err := cmp.Or(e.Send(rows).Decode(&lists), e.Send(runs).Decode(&lists)); err != nil {
		return err
	}
	for _, posting := range lists.Postings {
		if s.Postings[posting.Reference] == nil {
			s.Postings[posting.Reference] = map[string]int{}
		}
		s.Postings[posting.Reference][posting.State] += posting.Count
		for _, run := range lists.Runs {
			if run.Run == posting.Run {
				s.Runs[posting.Reference] = run.RunView
			}
		}
	}
	return report.Expect(lists.Next == "", "the runs of %s need more than one page", tenant)
}
