// Package service generates a family of versions of one TypeScript service. All versions have the
// same business rules, so one model fits any sequence of pushes that a cluster accepts.
package service

import (
	"math/rand/v2"
	"slices"

	"onebox/operator/plan"
)

// Version selects a member of the family. The code reads it from src/version.ts.
type Version struct {
	// Access to the list of notes: all rows for "staff", or the caller's rows, selected by the
	// schema's "owner" or by a "query".
	Access string
	// Field names a further field of notes. All names share one number, as on unmerged branches.
	Field string
	// ReadsPaid declares a further field of the provider's response, on which the workflow relies.
	ReadsPaid bool
	// HasReview adds a guarded step to the workflow.
	HasReview bool
	// IsRenamed gives other names to an event and to the request of a timer.
	IsRenamed bool
	// LacksFile omits a source file.
	LacksFile bool
	// Defect is the way in which the code breaks on fragile names: "throw", "recurse" or "loop".
	Defect string
	// Entries changes with the pushes that fill tables.
	Entries Layout
	// HasUniqueCodes adds a unique index to the badges, in version 3 of apply.
	HasUniqueCodes bool
	// Revision changes only the bundle.
	Revision int
}

// First returns the version with which a cluster begins.
func First(random *rand.Rand) Version {
	return Version{
		Access: plan.Pick(random, "staff", "staff", "owner", "query"),
		Field:  plan.Pick(random, "", "", "memo"),
	}
}

// Change is an edit of the service. A cluster may refuse its result.
type Change func(*Version, *rand.Rand)

// Changes has the edits by name.
var Changes = map[string]Change{
	"permissions": func(v *Version, random *rand.Rand) {
		v.Access = other(random, v.Access, "staff", "owner", "query")
	},
	"field":    func(v *Version, r *rand.Rand) { v.Field = other(r, v.Field, "", "memo", "bio") },
	"call":     func(v *Version, _ *rand.Rand) { v.ReadsPaid = !v.ReadsPaid },
	"workflow": func(v *Version, _ *rand.Rand) { v.HasReview = !v.HasReview },
	"names":    func(v *Version, _ *rand.Rand) { v.IsRenamed = !v.IsRenamed },
	"files":    func(v *Version, _ *rand.Rand) { v.LacksFile = !v.LacksFile },
	"code":     func(v *Version, _ *rand.Rand) { v.Revision++ },
}

// TransferEvent returns the name of the event of a transfer.
func (v Version) TransferEvent() string {
	if v.IsRenamed {
		return "MoneyMoved"
	}
	return "Transferred"
}

func other(random *rand.Rand, current string, all ...string) string {
	return plan.Pick(random, slices.DeleteFunc(all, func(it string) bool { return it == current })...)
}
