// A second cluster of the same project, which receives only some of its pushes.

package main

import (
	"os"
	"path/filepath"

	"onebox/operator/author/forms"
	"onebox/operator/cluster"
)

func (e *execution) StartLagging() error {
	options := e.Options
	options.Folder = e.Path("lagging")
	if err := os.Mkdir(options.Folder, 0o755); err != nil {
		return err
	}
	c, err := cluster.New(options)
	if err != nil {
		return err
	}
	e.narrate("found the lagging cluster")
	e.lagging = &execution{Cluster: c, bank: e.bank, provider: e.provider, history: e.history,
		processor: e.processor, tenant: "default"}
	return e.lagging.found()
}

func (e *execution) PushLagging() (forms.Outcome, error) {
	e.narrate("push %s to the lagging cluster", filepath.Base(e.active()))
	e.lagging.circumstances = e.circumstances
	e.circumstances = forms.Circumstances{}
	return e.lagging.change(e.active(), "push")
}
