package forms

import (
	"testing"

	"onebox/operator/author/losses"
)

func TestUnnamedLossFails(t *testing.T) {
	p := Draw(1, Mix{Edits: 1, Only: []string{severalLosses}})
	for _, namesNothing := range []bool{false, true} {
		r := recorder{acceptsAll: true, namesNothing: namesNothing}
		expect(t, len(r.execute(p).Findings()) > 0, toJSON(namesNothing))
	}
}

func TestAuthorAcceptsOnlyIntendedLosses(t *testing.T) {
	c := Circumstances{Intents: []Intent{lossOf("scans"), {field: "f2"}}}
	expect(t, each([][]losses.Loss{
		{{Name: "scans"}, {Text: "clients receive Item.f2 as a string"}},
		{{Name: "scans"}, {Name: "timers:Notify"}},
		{{Text: "clients receive Item.f21 as a string"}},
		{},
	}, c.Intends), "[true,false,false,false]")
}

func TestOnlyNamedLossChangesStoredValue(t *testing.T) {
	code := func(slots ...*slot) *parcelCode {
		return &parcelCode{Shapes: map[string]*shape{parcelRow: {Slots: slots}}}
	}
	change := transition{
		old: code(&slot{naming: named("a"), Number: 1, Meaning: 1},
			&slot{naming: named("b"), Number: 2, Meaning: 2}),
		next: code(&slot{naming: named("a"), Number: 1, Meaning: 1, IsOptional: true},
			&slot{naming: named("c"), Number: 3, Meaning: 2},
			&slot{naming: named("d"), Number: 4, Meaning: 4, Default: 1}),
	}
	wants := map[bool]string{false: `"[a=0 c=0 d=1]"`, true: `"[a=0 c=2 d=1]"`}
	for losesUnnamed, want := range wants {
		stored := content{1: 0, 2: 2}
		change.extend(parcelRow, []content{stored}, losesUnnamed)
		expect(t, change.next.show(parcelRow, stored), want)
	}
}
