// Each verb in the help of the binaries is drawn by a step, or exempted here with a reason.

package steps

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// exemptions maps a reason to its verbs.
var exemptions = map[string]string{
	"only groups other verbs": `archive, client, cluster, cluster format, consumer, function,
		indexes, keyring, keys, migrate, person, subscription, tenant, webhook`,
	"only reads": `archive list, archive verify, cluster format status, cluster plan, cluster status,
		cluster wait, consumer list, consumer parked, events, function list, function run, imports,
		keyring show, keyring verify, keys list, log, messages, migrate status, outside-calls, pull,
		replay, sql, subscription failing, subscription list, subscription parked, tenant list,
		timers, trace, versions, workflows, workflows check, workflows list, workflows save,
		workflows show`,
	"works on a project, and reaches no cluster": `build, check, client npm, client pip,
		client python, client typescript, completions, explore, function init, new, schema,
		schema accept, schema release, schema reopen, simulate, spec, verbs`,
	"starts a cluster or a load of its own": `cluster local, demo, dev, stress`,
	"needs a Kafka broker and the cargo feature kafka": `consumer create, consumer delete,
		consumer discard, consumer pause, consumer reset, consumer resume, consumer retry,
		consumer seek`,
	"needs the cargo feature functions": `function activate, function push, function rollback`,
	"needs a second Rust build of the service": `cluster activate, migrate back, migrate cancel,
		migrate prepare, migrate start, migrate switch`,
	"needs a call that a restore has parked": `outside-calls complete, outside-calls give-up,
		outside-calls refuse, outside-calls retry`,
	"needs data of an older release":                     `cluster convert, cluster format activate`,
	"needs a second service, followed or restored apart": `messages reset, messages seek`,
}

var helpEntry = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) +\S`)

// listVerbs adds the verbs below a verb, at any depth.
func listVerbs(t *testing.T, binary, parent string, verbs map[string]bool) {
	help, err := exec.Command(binary, append(strings.Fields(parent), "--help")...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s --help: %v: %s", binary, parent, err, help)
	}
	list, _, _ := strings.Cut(string(help), "\nOptions:")
	if parent != "" {
		_, list, _ = strings.Cut(list, "\nCommands:")
	}
	for _, entry := range helpEntry.FindAllStringSubmatch(list, -1) {
		if verb := strings.TrimSpace(parent + " " + entry[1]); entry[1] != "help" {
			verbs[verb] = true
			listVerbs(t, binary, verb, verbs)
		}
	}
}

func TestEachVerbIsDrawnOrExempted(t *testing.T) {
	folder := os.Getenv("OPERATOR_BINARIES")
	if folder == "" {
		t.Fatal("set OPERATOR_BINARIES to the absolute path of the folder with the binaries")
	}
	verbs := map[string]bool{}
	for _, name := range []string{"onebox", "onebox-server", "ledger", "payments"} {
		listVerbs(t, filepath.Join(folder, name), "", verbs)
	}
	var covered []string
	for name := range Expected(Mix{Disasters: true}) {
		if verb, isVerb := strings.CutPrefix(name, "verb "); isVerb {
			covered = append(covered, verb)
		}
	}
	for _, list := range exemptions {
		covered = append(covered, splitVerbs(list)...)
	}
	for _, verb := range covered {
		if !verbs[verb] {
			t.Errorf("%q is listed twice, or no binary has it", verb)
		}
		delete(verbs, verb)
	}
	for verb := range verbs {
		t.Errorf("%q is neither drawn nor exempted; add a step, or a reason in this file", verb)
	}
}
