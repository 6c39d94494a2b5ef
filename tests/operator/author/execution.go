// One execution of a plan in a folder of its own. A failure leaves the plan, the history, each
// version of the project and the logs there.

package main

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"onebox/operator/author/forms"
	"onebox/operator/cluster"
	"onebox/operator/outside"
	"onebox/operator/report"
)

// execution implements forms.Platform with one node.
type execution struct {
	// releases runs `schema release` after each deployment.
	releases bool
	*cluster.Cluster
	*bank
	provider  *outside.Provider
	processor *processor
	node      *cluster.Machine
	journal   *os.File
	history   *strings.Builder
	// deployed has the folders of the versions that no rollback has undone, the active one last.
	deployed           []string
	versions, requests int
	clockAhead         time.Duration
	// tenant receives all requests. Each of its moves leads to the other of two partitions.
	tenant   string
	moves    int
	restores int
	isPaused bool
	// circumstances applies to the next push or rollback.
	circumstances      forms.Circumstances
	mirror             *cluster.Machine
	hasSecondPartition bool
	// diskFreeMin is 0 for the default of that setting.
	diskFreeMin int64
	lagging     *execution
	// client and methods serve the curious users.
	client  *http.Client
	methods protoreflect.MethodDescriptors
}

func (o options) newExecution(name string) (*execution, error) {
	folder, err := os.MkdirTemp(o.out, name+"-")
	if err != nil {
		return nil, err
	}
	journal, err := os.Create(filepath.Join(folder, "journal.log"))
	if err != nil {
		return nil, err
	}
	c, err := cluster.New(cluster.Options{Binary: filepath.Join(o.binaries, "onebox-server"),
		Folder: folder, Report: report.New(journal, o.patience)})
	if err != nil {
		journal.Close()
		return nil, err
	}
	return &execution{Cluster: c, bank: newBank(), provider: outside.NewProvider(), journal: journal,
		processor: newProcessor(), history: &strings.Builder{}, tenant: "default",
		client: newHTTP2Client()}, nil
}

func (e *execution) close() {
	e.Cluster.Close()
	if e.lagging != nil {
		e.lagging.Cluster.Close()
		if e.lagging.node != nil {
			os.RemoveAll(e.lagging.node.Data())
		}
	}
	e.client.CloseIdleConnections()
	e.bank.Close()
	e.provider.Close()
	e.processor.server.Close()
	e.journal.Close()
	if e.finding() == nil {
		os.RemoveAll(e.Folder)
	} else if e.node != nil {
		os.RemoveAll(e.node.Data())
	}
}

func (o options) execute(p forms.Plan) (*execution, error) {
	e, err := o.newExecution(fmt.Sprint("plan-", p.Seed))
	if err != nil {
		return nil, err
	}
	defer e.close()
	forms.Execute(p, e, e.Report)
	if finding := e.finding(); finding != nil {
		e.narrate("\nFAILED %s: %s", finding.Check, finding.Text)
	}
	return e, cmp.Or(os.WriteFile(e.Path("plan"), []byte(p.String()), 0o644),
		os.WriteFile(e.Path("history.txt"), []byte(e.history.String()), 0o644))
}

// finding returns the failure that has ended the plan, or nil.
func (e *execution) finding() *report.Finding {
	if findings := e.Report.Findings(); len(findings) > 0 {
		return &findings[0]
	}
	return nil
}

func (e *execution) narrate(format string, values ...any) {
	for _, line := range e.processor.takeLog() {
		fmt.Fprintln(e.history, "    "+line)
	}
	fmt.Fprintf(e.history, format+"\n", values...)
}
