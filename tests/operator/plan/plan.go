// Package plan describes one test as data: a topology and a list of steps. It starts no process.
package plan

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// Plan fixes all choices of the operator. The timing of the processes still varies between runs.
type Plan struct {
	Topology Topology
	Steps    []Step
}

// Step names a kind of step. Its own seed selects the nodes, tenants and durations, so the removal
// of one step leaves the choices of the others as they are.
type Step struct {
	Name string
	Seed uint64
}

// Random returns the generator for a seed.
func Random(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0x6f6e65626f78)) }

// Pick returns one of the choices.
func Pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// String returns the text that Parse reads.
func (p Plan) String() string {
	topology, _ := json.Marshal(p.Topology)
	text := string(topology) + "\n"
	for _, step := range p.Steps {
		text += fmt.Sprintf("%s %d\n", step.Name, step.Seed)
	}
	return text
}

// Parse reads a topology in JSON, and then one step on each line.
func Parse(text string) (Plan, error) {
	var p Plan
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&p.Topology); err != nil {
		return p, fmt.Errorf("cannot read the topology: %w", err)
	}
	if t := p.Topology; t.Nodes < 1 || t.Partitions < 1 || !slices.Contains(Services, t.Service) {
		return p, fmt.Errorf("a topology needs nodes, partitions, and a service of %v", Services)
	}
	steps, err := ParseSteps(text[decoder.InputOffset():])
	return Plan{p.Topology, steps}, err
}

// ParseSteps reads one step on each line.
func ParseSteps(text string) (steps []Step, err error) {
	for line := range strings.Lines(text) {
		if strings.TrimSpace(line) == "" {
			continue
		}
		var step Step
		if _, err := fmt.Sscanln(line, &step.Name, &step.Seed); err != nil {
			return nil, fmt.Errorf("cannot read the step %q; write NAME SEED: %w", line, err)
		}
		steps = append(steps, step)
	}
	return steps, nil
}
