// Package forms has the forms of code, requests and edits that the manual teaches, each with its
// right result. It starts no process and reads no clock. This file is the tree of all forms.
package forms

import (
	"fmt"
	"slices"
)

// form is one thing that a plan can have or lack. Only the name is required.
type form struct {
	name string
	// parent is a form that this one needs. A form without a parent is a part.
	parent string
	// isBasic puts the form into each plan that has its parent. Others are in most of them.
	isBasic bool
	// percent replaces the usual share of these plans.
	percent int
	// excludes has forms beside which a drawn plan lacks this one.
	excludes []string
	// soloSteps gives a part the whole plan, with this number of requests and without edits.
	soloSteps int

	// draw adds to the first version of the program.
	draw func(*author)
	// write adds to the source of each version.
	write func(*author, *program, *source)
	// prepare runs before the first step.
	prepare func(*author)
	// elapse brings the model to the current time.
	elapse func(*author)
	// audit compares the stored data with the model, after each edit and at the end.
	audit func(*author)
	// auditsLast makes the audit follow the others, which wait for due timers, calls and runs.
	auditsLast bool

	// loses returns the losses of a push or a rollback. The author accepts only these.
	loses func(a *author, next *program) []Intent
	// adopt brings the model to a version that has taken effect.
	adopt func(a *author, next *program, o Outcome)

	// request is a step that calls the service, and updates the model.
	request func(*author)
	// edit is a step that changes a copy of the program. It returns false if it does not apply.
	edit func(a *author, next *program) bool
	// weight is the relative frequency of the step, by default 1.
	weight int

	// deploy replaces the single push of the edit.
	deploy func(a *author, f *form, next *program)
	// disturbance replaces the one that is drawn for the push.
	disturbance string
	// isRisky allows onebox to refuse the edit.
	isRisky bool
	// refusal matches the reason with which onebox must refuse the edit.
	refusal string
	// hazard recognizes further edits that onebox may refuse. A plan without the form skips them.
	hazard func(a *author, next *program) bool
}

var catalog []form

// register adds forms below a parent, or parts if the parent is empty.
func register(parent string, forms ...form) {
	for _, f := range forms {
		f.parent = parent
		catalog = append(catalog, f)
	}
}

func find(name string) *form {
	if i := slices.IndexFunc(catalog, func(f form) bool { return f.name == name }); i >= 0 {
		return &catalog[i]
	}
	return nil
}

// lineage returns the part of a form, the forms between them, and the form.
func lineage(name string) []string {
	if name == "" {
		return nil
	}
	return append(lineage(find(name).parent), name)
}

func partOf(name string) string { return lineage(name)[0] }

// CheckNames returns an error unless all names are those of forms.
func CheckNames(names []string) error {
	for _, name := range names {
		if find(name) == nil {
			return fmt.Errorf("there is no form %q; --forms lists them", name)
		}
	}
	return nil
}

// Tree lists each form below its parent.
func Tree() string { return subtree("", "") }

func subtree(parent, indent string) (text string) {
	for _, f := range catalog {
		if f.parent == parent {
			text += indent + f.name + "\n" + subtree(f.name, indent+"  ")
		}
	}
	return text
}
