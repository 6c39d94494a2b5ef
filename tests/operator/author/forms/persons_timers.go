// Timers whose requests have personal fields. The timer of an erased person fires with empty ones.

package forms

import (
	"fmt"
	"slices"
	"time"
)

func init() {
	register(persons, form{name: "reminders", write: writeReminders, request: setReminder, weight: 2,
		elapse: func(a *author) {
			for _, r := range a.reminders {
				r.hasFired = r.due.Before(a.now)
			}
		}})
	register("reminders",
		form{name: "cancel-reminder", request: cancelReminder},
		personMistake("forget-timer-owner", lacksOwner, func(_ *author, c *personCode) {
			c.Ownerless = "RemindRequest"
		}),
	)
}

type reminder struct {
	person        *person
	subject, text string
	due           time.Time
	hasFired      bool
}

func writeReminders(_ *author, p *program, s *source) {
	fields := []string{p.owner("RemindRequest", "id"), "string subject = 2",
		p.personal("string text = 3")}
	s.method(rpc{name: "Remind", options: `timer: { key: ["id", "subject"] }`,
		grant: onlyService, request: fields})
	s.method(rpc{name: "SetReminder", request: append(fields, "google.protobuf.Timestamp at = 4")})
	s.codef(`feature(Remind, (tx, { id, subject, text }) => {
  tx.record(Entered, { id, subject, result: "", memo: text });
  return {};
});

feature(SetReminder, (tx, { id, subject, text, at }) => {
  if (at) tx.schedule(at, Remind, { id, subject, text });
  else tx.cancel(Remind, { id, subject });
  return {};
});`)
}

func setReminder(a *author) {
	p := pick(a, a.customers, (*person).isLiving)
	if p == nil {
		return
	}
	r := &reminder{person: p, subject: fmt.Sprint("reminder", a.random.Uint32()), text: a.drawValue(),
		due: a.now.Add(time.Duration(1+a.random.IntN(4))*time.Hour - halfHour)}
	a.give(p, r.text)
	a.call(Exchange{Method: "SetReminder",
		Request: Object{"id": p.id, "subject": r.subject, "text": r.text, "at": r.due}})
	a.reminders = append(a.reminders, r)
}

func cancelReminder(a *author) {
	if r := pick(a, a.reminders, func(r *reminder) bool { return !r.hasFired }); r != nil {
		a.call(Exchange{Method: "SetReminder",
			Request: Object{"id": r.person.id, "subject": r.subject}})
		a.reminders = slices.DeleteFunc(a.reminders, func(other *reminder) bool { return other == r })
	}
}
