// Plans: their drawing, their text and their shrinking.

package forms

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"onebox/operator/plan"
	"onebox/operator/report"
)

// Plan fixes a service, its requests and its edits. It stays valid without any form or step.
type Plan struct {
	Seed  uint64
	Forms []string
	Steps []plan.Step
}

// Mix restricts the plans of a batch.
type Mix struct {
	Edits         int
	Only, Without []string
}

// randomFor gives each purpose its own generator, so that other forms do not change its choices.
func randomFor(seed uint64, purpose string) *rand.Rand {
	return plan.Random(seed ^ uint64(crc32.ChecksumIEEE([]byte(purpose)))<<32)
}

func (m Mix) allows(f form, seed uint64) bool {
	if slices.Contains(m.Without, f.name) {
		return false
	}
	isCandidate := len(m.Only) == 0
	for _, only := range m.Only {
		if slices.Contains(lineage(only), f.name) {
			return true
		}
		isCandidate = isCandidate || slices.Contains(lineage(f.name), only)
	}
	percent := cmp.Or(f.percent, either(f.parent == "", 60, 80))
	return f.isBasic || isCandidate && randomFor(seed, "has "+f.name).IntN(100) < percent
}

// Draw returns the plan of a seed. Requests of the same part surround each edit, because an edit
// can only damage data that exists, and only later requests show the damage.
func Draw(seed uint64, mix Mix) Plan {
	p := Plan{Seed: seed}
	for _, f := range catalog {
		if mix.allows(f, seed) {
			p.Forms = append(p.Forms, f.name)
		}
	}
	drawn := p.pruned().Forms
	for _, name := range drawn {
		if steps := find(name).soloSteps; steps > 0 {
			return drawSolo(seed, within(drawn, name), steps)
		}
	}
	p.Forms = slices.DeleteFunc(slices.Clone(drawn), func(name string) bool {
		return slices.ContainsFunc(drawn, func(other string) bool {
			return slices.Contains(find(name).excludes, other)
		})
	})
	p = p.pruned()
	var edits, requests []string
	for _, name := range p.Forms {
		f := find(name)
		weighted := slices.Repeat([]string{name}, max(1, f.weight))
		if f.edit != nil {
			edits = append(edits, weighted...)
		} else if f.request != nil && partOf(name) != operation {
			requests = append(requests, weighted...)
		}
	}
	needsTime := slices.ContainsFunc(p.Forms, func(n string) bool { return find(n).elapse != nil })
	random := plan.Random(seed)
	add := func(count int, names ...string) {
		for ; count > 0 && len(names) > 0; count-- {
			step := plan.Step{Name: plan.Pick(random, names...), Seed: random.Uint64N(1e6)}
			p.Steps = append(p.Steps, step)
		}
	}
	marksRound := randomFor(seed, addMarks).IntN(max(1, mix.Edits/2))
	for round := range max(1, mix.Edits) {
		var edit []string
		related := requests
		if len(edits) > 0 && mix.Edits > 0 {
			edit = []string{plan.Pick(random, edits...)}
			related = within(requests, partOf(edit[0]))
		}
		if edit != nil && round == marksRound && slices.Contains(p.Forms, addMarks) {
			// No erasure can precede this edit.
			edit, related = []string{addMarks}, within(requests, persons)
			add(10, related...)
		}
		add(10, requests...)
		add(random.IntN(8), related...)
		add(1, edit...)
		if random.IntN(4) == 0 {
			add(random.IntN(4), related...)
			add(1, "rollback")
		}
		add(8, related...)
		if needsTime {
			add(random.IntN(2), "advance")
		}
	}
	add(1, "advance")
	return p.pruned()
}

// drawSolo returns the plan of a part whose steps would break the models of all other parts.
func drawSolo(seed uint64, names []string, steps int) Plan {
	var requests []string
	for _, name := range names {
		if f := find(name); f.request != nil {
			requests = append(requests, slices.Repeat([]string{name}, max(1, f.weight))...)
		}
	}
	p := Plan{Seed: seed, Forms: names}
	random := plan.Random(seed)
	for range either(requests == nil, 0, steps) {
		step := plan.Step{Name: plan.Pick(random, requests...), Seed: random.Uint64N(1e6)}
		p.Steps = append(p.Steps, step)
	}
	return p
}

// within returns the forms that belong to one of the parts.
func within(names []string, parts ...string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !slices.Contains(parts, partOf(name))
	})
}

// pruned removes the forms and the steps that need a missing form.
func (p Plan) pruned() Plan {
	isCut := func(name string) bool {
		return slices.ContainsFunc(lineage(name), func(needed string) bool {
			return !slices.Contains(p.Forms, needed)
		})
	}
	return Plan{p.Seed, slices.DeleteFunc(slices.Clone(p.Forms), isCut),
		slices.DeleteFunc(slices.Clone(p.Steps), func(s plan.Step) bool { return isCut(s.Name) })}
}

// String returns the seed and the forms on one line, and then one line for each step.
func (p Plan) String() string {
	text := fmt.Sprintln(p.Seed, strings.Join(p.Forms, " "))
	for _, step := range p.Steps {
		text += fmt.Sprintln(step.Name, step.Seed)
	}
	return text
}

// Parse reads the text of String.
func Parse(text string) (p Plan, err error) {
	first, rest, _ := strings.Cut(text, "\n")
	seed, list, _ := strings.Cut(first, " ")
	if p.Seed, err = strconv.ParseUint(seed, 10, 64); err != nil {
		return p, fmt.Errorf("cannot read the seed of the plan: %w", err)
	}
	p.Forms = strings.Fields(list)
	if p.Steps, err = plan.ParseSteps(rest); err != nil {
		return p, err
	}
	for _, step := range p.Steps {
		if f := find(step.Name); f == nil || !f.isStep() {
			return p, fmt.Errorf("there is no step %q", step.Name)
		}
	}
	if err := CheckNames(p.Forms); err != nil {
		return p, err
	}
	return p.pruned(), nil
}

func (f form) isStep() bool { return f.request != nil || f.edit != nil }

// Shrink removes steps and forms while the plan fails. It begins with the other parts than that of
// the failed check, and with the edits, because each of them slows all later attempts.
func Shrink(p Plan, check report.Check, fails func(Plan) bool) Plan {
	results := map[string]bool{p.String(): true}
	try := func(names []string, steps []plan.Step) bool {
		smaller := Plan{p.Seed, names, steps}.pruned()
		text := smaller.String()
		if _, isKnown := results[text]; !isKnown {
			results[text] = fails(smaller)
		}
		if results[text] {
			p = smaller
		}
		return results[text]
	}
	tryWithout := func(omits func(name string) bool) {
		try(slices.DeleteFunc(slices.Clone(p.Forms), omits), p.Steps)
	}
	try(within(p.Forms, string(check), operation), p.Steps)
	tryWithout(func(name string) bool { return find(name).edit != nil })
	for previous := ""; previous != p.String(); {
		previous = p.String()
		plan.Reduce(p.Steps, func(rest []plan.Step) bool { return try(p.Forms, rest) })
		needed := func(name string) bool {
			return slices.ContainsFunc(p.Steps, func(s plan.Step) bool {
				return slices.Contains(lineage(s.Name), name)
			})
		}
		tryWithout(func(name string) bool { return find(name).isStep() && !needed(name) })
		plan.Reduce(slices.DeleteFunc(slices.Clone(p.Forms), needed), func(rest []string) bool {
			return try(slices.DeleteFunc(slices.Clone(p.Forms), func(name string) bool {
				return !needed(name) && !slices.Contains(rest, name)
			}), p.Steps)
		})
	}
	return p
}
