// Deploys the versions of a project with the commands of the manual, and only with the flags that
// their refusals name.

package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"onebox/operator/author/forms"
	"onebox/operator/author/losses"
	"onebox/operator/cluster"
)

func inProject(folder string) cluster.Place {
	return cluster.Place{Machine: &cluster.Machine{Folder: folder}, Service: folder}
}

func (e *execution) active() string { return e.deployed[len(e.deployed)-1] }

// writeProject returns a new folder with the files, and with the lock of the active version.
func (e *execution) writeProject(files forms.Files) (string, error) {
	e.versions++
	folder := e.Path(fmt.Sprint("v", e.versions))
	err := os.MkdirAll(filepath.Join(folder, "src"), 0o755)
	for name, text := range files {
		err = cmp.Or(err, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644))
	}
	if len(e.deployed) > 0 {
		lock, readErr := os.ReadFile(filepath.Join(e.active(), "schema.lock"))
		err = cmp.Or(err, readErr, os.WriteFile(filepath.Join(folder, "schema.lock"), lock, 0o644))
	}
	return folder, err
}

func (e *execution) release(folder string) error {
	e.deployed = append(e.deployed, folder)
	if !e.releases {
		return nil
	}
	place := inProject(folder)
	place.Binary = filepath.Join(filepath.Dir(e.Binary), "onebox")
	return e.RunAt(place, "schema release").Err
}

func (e *execution) Deploy(files forms.Files, releases bool) error {
	e.releases = releases
	folder, err := e.writeProject(files)
	if err != nil {
		return err
	}
	e.narrate("serve %s", filepath.Base(folder))
	e.Bundle = e.Path("first.onebox")
	built := e.RunAt(inProject(folder), "build", "--out", e.Bundle)
	if err := cmp.Or(built.Err, e.release(folder)); err != nil {
		return err
	}
	return e.found()
}

func (e *execution) Push(edit string, files forms.Files) (forms.Outcome, error) {
	folder, err := e.writeProject(files)
	if err != nil {
		return forms.Outcome{}, err
	}
	diff := exec.Command("diff", "-rN", "-U1", "-x", "generated", "-x", "schema.lock",
		filepath.Base(e.active()), filepath.Base(folder))
	diff.Dir = e.Folder
	changes, _ := diff.Output()
	e.narrate("\npush %s (%s)\n%s", filepath.Base(folder), edit, indent(string(changes)))
	verb := "push"
	if tenant := e.circumstances.Tenant; tenant != "" {
		verb += " --tenants " + tenant
		e.narrate("only to %s", tenant)
	}
	outcome, err := e.change(folder, verb)
	if outcome.Refusal != "" || err != nil {
		return outcome, err
	}
	return outcome, e.release(folder)
}

func (e *execution) Rollback() (forms.Outcome, error) {
	e.narrate("\nrollback of %s", filepath.Base(e.active()))
	outcome, err := e.change(e.active(), "rollback")
	if outcome.Refusal == "" && err == nil {
		e.deployed = e.deployed[:len(e.deployed)-1]
	}
	return outcome, err
}

// change runs a verb without a flag. If its refusal lists only intended losses, it repeats the verb
// with the flag of that refusal.
func (e *execution) change(folder, verb string) (forms.Outcome, error) {
	defer e.Arrange(forms.Circumstances{})
	refusal, err := e.attemptDisturbed(folder, verb)
	listed := losses.Read(refusal)
	if slices.ContainsFunc(listed.Losses, func(l losses.Loss) bool { return l.Text == "" }) {
		err = cmp.Or(err, fmt.Errorf("the flag names a loss that the refusal lacks: %s", refusal))
	}
	if err != nil || !e.circumstances.Intends(listed.Losses) {
		return forms.Outcome{Refusal: refusal}, err
	}
	e.narrate("again with %s", listed.Flag)
	refusal, err = e.attemptDisturbed(folder, verb+" "+listed.Flag)
	if losses.Read(refusal).Flag != "" {
		err = cmp.Or(err, fmt.Errorf("%s leaves further losses: %s", listed.Flag, refusal))
	}
	return forms.Outcome{Refusal: refusal, Accepted: listed.Losses}, err
}

// judge tells a refusal with a reason from a panic, a timeout and a silent failure.
func (e *execution) judge(result cluster.Result) (refusal string, err error) {
	e.narrate("  ->\n%s\n", indent(result.Text))
	var exit *exec.ExitError
	if errors.As(result.Err, &exit) && exit.ExitCode() == 1 && result.Text != result.Out {
		return result.Text, nil
	}
	return "", result.Err
}

func indent(text string) string {
	return "    " + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n    ")
}
