package forms

import (
	"slices"
	"strings"
	"testing"

	"onebox/operator/plan"
)

func TestFormsHaveOwnNamesAndKnownParents(t *testing.T) {
	names := strings.Fields(Tree())
	slices.Sort(names)
	if len(slices.Compact(names)) != len(catalog) {
		t.Errorf("the tree lacks or repeats one of the %d forms:\n%s", len(catalog), Tree())
	}
}

func TestPlanSurvivesItsText(t *testing.T) {
	text := Draw(7, Mix{Edits: 6}).String()
	if parsed, err := Parse(text); err != nil || parsed.String() != text {
		t.Errorf("%v: %v", err, parsed)
	}
	for _, wrong := range []string{"", "7 nothing", "7 rows\nrows 1", "7 rows\nput"} {
		if _, err := Parse(wrong); err == nil {
			t.Errorf("%q is accepted", wrong)
		}
	}
}

func TestMixSelectsSubtrees(t *testing.T) {
	for seed := range uint64(50) {
		p := Draw(seed, Mix{Only: []string{"index"}, Without: []string{"unique"}})
		for name, want := range map[string]bool{"rows": true, "index": true, "put": true,
			"unique": false, "unchecked-unique": false, "delete": false, "schedule": false} {
			if slices.Contains(p.Forms, name) != want {
				t.Fatalf("%s is wrong in %v", name, p.Forms)
			}
		}
	}
}

func TestShrinkKeepsOnlyTheCause(t *testing.T) {
	mix := Mix{Edits: 6, Only: []string{"rows", "timers", "interval"}}
	p := Shrink(Draw(1, mix), "timers", func(p Plan) bool {
		return slices.Contains(p.Forms, "interval") &&
			slices.ContainsFunc(p.Steps, func(s plan.Step) bool { return s.Name == "schedule" })
	})
	if len(p.Steps) != 1 || list(p.Forms) != "timers, schedule, interval" {
		t.Error(p)
	}
}
