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
	Reduce(p.Steps, func(rest []Step) bool { return try(Plan{p.Topology, rest}) })
	for _, simplify := range simplifications {
		smaller := p
		simplify(&smaller.Topology)
		try(smaller)
	}
	return p
}

// Reduce removes ever smaller ranges of items while the rest fails, and returns the rest.
func Reduce[T any](items []T, fails func([]T) bool) []T {
	for size := (len(items) + 1) / 2; size > 0; size /= 2 {
		for start := 0; start < len(items); {
			rest := slices.Concat(items[:start], items[min(start+size, len(items)):])
			if fails(rest) {
				items = rest
			} else {
				start += size
			}
		}
	}
	return items
}
