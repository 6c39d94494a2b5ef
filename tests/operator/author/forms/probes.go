// Small projects that show whether the check of a build objects to a form.

package forms

import (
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

// Probes returns a probe for each form that has an objection, unless the mix omits the form.
func Probes(mix Mix) (probes []Probe) {
	isOmitted := func(name string) bool { return slices.Contains(mix.Without, name) }
	for _, f := range catalog {
		if f.objection != "" && !slices.ContainsFunc(lineage(f.name), isOmitted) {
			line := regexp.MustCompile(".*(" + f.objection + ").*")
			probes = append(probes, Probe{f.name, sample(f), line})
		}
	}
	return probes
}

// sample returns the first project that the form changes.
func sample(f form) Files {
	for seed := range uint64(1000) {
		with := newAuthor(Plan{Seed: seed, Forms: lineage(f.name)})
		without := newAuthor(Plan{Seed: seed, Forms: lineage(f.parent)})
		if files := with.files(with.program); toJSON(files) != toJSON(without.files(without.program)) {
			return files
		}
	}
	panic("no first version has the form " + f.name)
}
