// Runs verbs, and counts those that succeed.

package cluster

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"onebox/operator/report"
)

// Result is the end of a verb.
type Result struct {
	// Out is the standard output, and Text also has the standard error.
	Out, Text string
	Err       error
}

// Place is the environment of a verb.
type Place struct {
	// Machine is the desk by default.
	Machine *Machine
	// Service is a bundle or a project, by default the first version.
	Service string
	// Binary is the absolute path of another program than that of the nodes.
	Binary string
	// Until kills the verb when it ends.
	Until context.Context
}

// Run runs a verb such as "tenant move" at the desk, against any node or gateway node.
func (c *Cluster) Run(verb string, arguments ...any) Result {
	return c.RunAt(Place{}, verb, arguments...)
}

// RunAt runs a verb in another environment.
func (c *Cluster) RunAt(place Place, verb string, arguments ...any) Result {
	words := strings.Fields(verb)
	for _, argument := range arguments {
		words = append(words, fmt.Sprint(argument))
	}
	ctx, cancel := context.WithTimeout(cmp.Or(place.Until, context.Background()), 3*c.Report.Patience)
	defer cancel()
	command := c.command(ctx, cmp.Or(place.Machine, c.Desk), words)
	command.Path = cmp.Or(place.Binary, command.Path)
	via := "no node"
	if target := c.Any(Node, Gateway, Single); target != nil && c.Token != "" {
		via = target.Name
		command.Env = append(command.Env, "ONEBOX_URL="+target.URL(), "ONEBOX_TOKEN="+c.Token)
	}
	if place.Service != "" {
		command.Env = append(command.Env, "ONEBOX_SERVICE="+place.Service)
	}
	var out, errorOut strings.Builder
	command.Stdout, command.Stderr = &out, &errorOut
	err := command.Run()
	line := strings.Join(words, " ")
	text := strings.TrimSpace(out.String() + errorOut.String())
	c.Report.Logf("$ %s (via %s): %v\n    %.3000s", line, via, command.ProcessState,
		strings.ReplaceAll(text, "\n", "\n    "))
	if err == nil {
		c.Report.Count("verb " + verb)
	}
	if strings.Contains(text, "ends inside a push") {
		c.HasUnfinishedPush.Store(true)
	}
	return Result{strings.TrimSpace(out.String()), text,
		report.Expect(err == nil, "`%s`: %w: %s", line, err, text)}
}
