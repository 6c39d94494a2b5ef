// The search for a smaller plan with the same failure.

package plan

import (
	"slices"
)

var simplifications = []func(*Topology){
	func(t *Topology) { t.Mirror = false },
	func(t *Topology) { t.SecondSite = false },
	func(t *Topology) { t.Gateways = 0 },
	func(t *Topology) { t.Encryption = false },
	func(t *Topology) { t.Archive, t.SecondSite = false, false },
	func(t *Topology) { t.Nodes, t.Replicas = 1, 0 },
	func(t *Topology) { t.Nodes, t.Replicas = min(t.Nodes, 3), 0 },
	func(t *Topology) { t.Partitions = 1 },
}

// Shrink removes ever smaller ranges of steps, and then parts of the topology, while the plan
// fails. It first tries the last step alone, because that is cheap and often enough.
func Shrink(p Plan, fails func(Plan) bool) Plan {
	try := func(smaller Plan) bool {
		if smaller.String() == p.String() || !fails(smaller) {
			return false
		}
		p = smaller
		return true
	}
	try(Plan{p.Topology, p.Steps[max(0, len(p.Steps)-1):]})
	for size := (len(p.Steps) + 1) / 2; size > 0; size /= 2 {
		for start := 0; start < len(p.Steps); {
			rest := slices.Concat(p.Steps[:start], p.Steps[min(start+size, len(p.Steps)):])
			if !try(Plan{p.Topology, rest}) {
				start += size
			}
		}
	}
	for _, simplify := range simplifications {
		smaller := p
		simplify(&smaller.Topology)
		try(smaller)
	}
	return p
}
