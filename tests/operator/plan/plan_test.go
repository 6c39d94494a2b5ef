// Reading and shrinking of plans.

package plan

import (
	"reflect"
	"slices"
	"testing"
)

func TestShrinkKeepsOnlyTheCause(t *testing.T) {
	p := Plan{Topology: Topology{Nodes: 5, Replicas: 3, Partitions: 3, Archive: true, Mirror: true}}
	for seed := range uint64(23) {
		p.Steps = append(p.Steps, Step{"kill", seed})
	}
	cause := []Step{{"kill", 4}, {"kill", 17}}
	shrunk := Shrink(p, func(p Plan) bool {
		return slices.Contains(p.Steps, cause[0]) && slices.Contains(p.Steps, cause[1]) &&
			p.Topology.Archive && p.Topology.Nodes > 1
	})
	if !reflect.DeepEqual(shrunk, Plan{Topology{Nodes: 3, Partitions: 1, Archive: true}, cause}) {
		t.Fatal(shrunk)
	}
}

func TestParseRejectsMistakes(t *testing.T) {
	const start = `{"service": "ledger", "nodes": 1, "partitions": 1`
	for _, text := range []string{"", "{}", start + `, "miror": true}`, start + "}\nkill\n"} {
		if _, err := Parse(text); err == nil {
			t.Errorf("accepted %q", text)
		}
	}
}
