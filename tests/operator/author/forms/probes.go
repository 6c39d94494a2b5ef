// Small projects that show whether the check of a build objects to a form.

package forms

import (
	"iter"
	"regexp"
	"slices"
)

// namesLine is the objection of a form that must work as in Node unless the check names its line.
// It does not match the errors of tsc, which have the line in parentheses.
const namesLine = `src/\w+\.ts:\d+`

// Probe is a project with one form. A batch omits the form if the check prints the objection.
type Probe struct {
	Form      string
	Files     Files
	Objection *regexp.Regexp
}

// Probes yields a probe for each form that has an objection, unless the mix omits the form by then.
// The form editions is the first, because it selects the edition of the other probes.
func Probes(mix *Mix) iter.Seq[Probe] {
	isOmitted := func(name string) bool { return slices.Contains(mix.Without, name) }
	others := slices.DeleteFunc(slices.Clone(catalog),
		func(f form) bool { return f.name == editions })
	return func(yield func(Probe) bool) {
		for _, f := range slices.Insert(others, 0, *find(editions)) {
			if f.objection == "" || slices.ContainsFunc(lineage(f.name), isOmitted) ||
				f.needsEditions && isOmitted(editions) {
				continue
			}
			base := either(f.name == editions || isOmitted(editions), nil, []string{editions})
			if !yield(Probe{f.name, sample(f, base), regexp.MustCompile(".*(" + f.objection + ").*")}) {
				return
			}
		}
	}
}

// sample returns the first project with the base forms that the form changes.
func sample(f form, base []string) Files {
	for seed := range uint64(1000) {
		with := newAuthor(Plan{Seed: seed, Forms: append(lineage(f.name), base...)})
		without := newAuthor(Plan{Seed: seed, Forms: append(lineage(f.parent), base...)})
		if files := with.files(with.program); toJSON(files) != toJSON(without.files(without.program)) {
			return files
		}
	}
	panic("no first version has the form " + f.name)
}
