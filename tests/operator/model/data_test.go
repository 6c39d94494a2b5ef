// The checkers of rows, histories and readers accept a right observation, and reject wrong ones.

package model

import (
	"cmp"
	"fmt"
	"testing"
	"time"
)

type cases map[string]error

func check(t *testing.T, right, wrong cases) {
	t.Helper()
	for name, err := range right {
		if err != nil {
			t.Errorf("rejected %s: %v", name, err)
		}
	}
	for name, err := range wrong {
		if err == nil {
			t.Errorf("accepted %s", name)
		}
	}
}

func at(second int64) time.Time { return time.Unix(1_800_000_000+second, 0) }

func TestWrites(t *testing.T) {
	row := Row{"t", Counters, "w-1"}
	with := func(outcome Outcome) Writes {
		return Writes{{Row: row, Value: 1, Outcome: outcome, AnsweredAt: at(5)}}
	}
	deferred := Writes{{Row: row, Value: 3, Outcome: Acknowledged, IsDeferred: true}}
	check(t, cases{
		"a stored write":          with(Acknowledged).Survive(State{row: 1}),
		"a missing unknown write": with(Unknown).Survive(nil),
		"a named loss":            with(Acknowledged).Until(at(4)).Survive(nil),
		"work in progress":        deferred.Survive(State{row: 2}),
		"complete work":           deferred.AreComplete(State{row: 3}),
		"an equal copy":           State{row: 1}.Equals(State{row: 1}),
	}, cases{
		"a lost write":                with(Acknowledged).Survive(nil),
		"a loss before the named one": with(Acknowledged).Until(at(6)).Survive(nil),
		"a repeated write":            with(Unknown).Survive(State{row: 2}),
		"a stored refusal":            with(Refused).Survive(State{row: 1}),
		"an invented row":             Writes{}.Survive(State{row: 1}),
		"repeated work":               deferred.Survive(State{row: 4}),
		"incomplete work":             deferred.AreComplete(State{row: 2}),
		"a copy with another value":   State{row: 1}.Equals(State{row: 2}),
		"a copy with a further row":   State{}.Equals(State{row: 1}),
	})
}

func TestBooks(t *testing.T) {
	sent := Row{"t", Sent, "w-1"}
	received := Row{"u", Received, "w-1"}
	bank := Row{"t", Accounts, "bank"}
	inbox := Row{"u", Accounts, Inbox}
	writes := Writes{{Row: sent, Value: 5, From: "bank", To: "u"}}
	check(t, cases{
		"money in flight": writes.Balance(State{sent: 5, bank: -5}),
		"arrived money":   writes.Balance(State{sent: 5, bank: -5, received: 5, inbox: 5}),
	}, cases{
		"a double credit":          writes.Balance(State{sent: 5, bank: -5, received: 5, inbox: 10}),
		"a missing debit":          writes.Balance(State{sent: 5}),
		"a receipt without a send": writes.Balance(State{received: 5, inbox: 5}),
		"money that never arrives": writes.AreComplete(State{sent: 5, bank: -5}),
	})
}

func TestHistories(t *testing.T) {
	spend := func(outcome Outcome) Operation {
		return Operation{Change: Values{-7, 7}, Outcome: outcome, Began: at(0), Ended: at(2)}
	}
	read := func(second int64, seen Values) Operation {
		return Operation{Outcome: Acknowledged, Seen: &seen, Began: at(second), Ended: at(second)}
	}
	judge := func(all ...Operation) error { return History{Values{10}, all}.IsLinearizable() }
	check(t, cases{
		"a concurrent old read": judge(spend(Acknowledged), read(1, Values{10})),
		"a late unknown write":  judge(spend(Unknown), read(3, Values{10}), read(4, Values{3, 7})),
		"one winner":            judge(spend(Refused), spend(Acknowledged)),
	}, cases{
		"a stale read":         judge(spend(Acknowledged), read(3, Values{10})),
		"an undone write":      judge(spend(Unknown), read(3, Values{3, 7}), read(4, Values{10})),
		"half a transfer":      judge(spend(Acknowledged), read(1, Values{3})),
		"an overdraft":         judge(spend(Acknowledged), spend(Acknowledged)),
		"a groundless refusal": judge(spend(Refused)),
	})
}

func TestReaders(t *testing.T) {
	notes := []Note{{"id": "w-1", "owner": "ann", "shop": "t", "memo": "memo"}}
	events := func(numbers ...int64) []Event {
		all := make([]Event, len(numbers))
		for i, number := range numbers {
			all[i].Sequence = number
			all[i].Data.ID = fmt.Sprint("w-", number)
		}
		return all
	}
	state := State{{"t", Transfers, "w-2"}: 1}
	check(t, cases{
		"an own note":         cmp.Or(ArePrivate(notes, "t", "ann"), KeepMeaning(notes)),
		"all events":          Cover(events(2), state, "t", Transfers),
		"consecutive events":  HaveNoGaps(events(1, 2)),
		"a repeated delivery": AreOrdered(events(1, 3, 1, 3, 4)),
	}, cases{
		"another user's note":   ArePrivate(notes, "t", "bob"),
		"another tenant's note": ArePrivate(notes, "u", "ann"),
		"a relabelled field":    KeepMeaning([]Note{{"bio": "memo"}}),
		"a gap":                 HaveNoGaps(events(1, 3)),
		"an overtaken event":    AreOrdered(events(1, 3, 2)),
		"a skipped event":       Cover(events(1, 3), state, "t", Transfers),
	})
}

func TestNamedLoss(t *testing.T) {
	for output, expected := range map[string]time.Time{
		"nothing is lost": at(60),
		"more than 9 seconds ago, more than 2 seconds ago": at(50),
		"1970-01-01T00:00:00Z, 2027-01-15T08:00:03Z":       at(3),
	} {
		if moment := NamedLoss(output, at(60)); !moment.Equal(expected) {
			t.Errorf("%q names %v", output, moment)
		}
	}
}
