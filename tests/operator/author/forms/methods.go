// Queries that return a constant. They show which methods and which code a node serves.

package forms

import "fmt"

func init() {
	register("", form{name: "methods", write: writeLabels, audit: auditLabels,
		draw: func(a *author) { a.program.Labels = []*label{{Number: 1}, {Number: 2}} }})
	register("methods",
		form{name: "add-method", edit: func(a *author, next *program) bool {
			next.Labels = append(next.Labels, &label{Number: a.newNumber()})
			return true
		}},
		form{name: "change-code", edit: editLabel(func(a *author, _ *program, l *label) {
			l.Revision = a.newNumber()
		})},
		form{name: "retire-method", edit: editLabel(func(_ *author, next *program, l *label) {
			l.IsRetired = true
			next.RetiredMethods = append(next.RetiredMethods, l.name())
		})},
		form{name: "lose-code", isRisky: true, edit: editLabel(func(_ *author, _ *program, l *label) {
			l.LacksCode = true
		})},
	)
}

type label struct {
	Number, Revision     int
	IsRetired, LacksCode bool
}

func (l *label) name() string { return fmt.Sprint("Label", l.Number) }
func (l *label) text() string { return fmt.Sprint(l.name(), ".", l.Revision) }

// editLabel spares the first method, because a service needs one.
func editLabel(edit func(*author, *program, *label)) func(*author, *program) bool {
	return func(a *author, next *program) bool {
		l := pick(a, next.Labels[1:], func(l *label) bool { return !l.IsRetired })
		if l != nil {
			edit(a, next, l)
		}
		return l != nil
	}
}

func writeLabels(_ *author, p *program, s *source) {
	for _, l := range p.Labels {
		if l.IsRetired {
			continue
		}
		s.method(rpc{name: l.name(), options: readOnly})
		if !l.LacksCode {
			s.codef("query(%s, () => ({ text: %q }));", l.name(), l.text())
		}
	}
}

func auditLabels(a *author) {
	for _, l := range a.program.Labels {
		a.call(Exchange{Method: l.name(), Request: Object{}, IsAudit: true,
			want: Object{"text": l.text()}, refusal: when(l.IsRetired, "404")})
	}
}
