// Runs verbs, and counts those that succeed.

package cluster

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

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
	// Omits names a variable that the shell lacks, and Setting is a further one.
	Omits, Setting string
	// IsOffline takes the network away, which needs user namespaces. The archive stays.
	IsOffline bool
}

// Run runs a verb such as "tenant move" at the desk, against any node or gateway node.
func (c *Cluster) Run(verb string, arguments ...any) Result {
	return c.RunAt(Place{}, verb, arguments...)
}

// Help returns the help of a verb.
func (c *Cluster) Help(verb string) string {
	words := append(strings.Fields(verb), "--help")
	text, _ := c.command(context.Background(), c.Desk, words).CombinedOutput()
	return string(text)
}

func (p Place) apply(command *exec.Cmd) {
	command.Env = slices.DeleteFunc(command.Env, func(variable string) bool {
		return strings.HasPrefix(variable, p.Omits+"=")
	})
	if p.Setting != "" {
		command.Env = append(command.Env, p.Setting)
	}
	if p.IsOffline {
		attributes := command.SysProcAttr
		attributes.Cloneflags = syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET
		attributes.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		attributes.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
}

// String describes the deviations from the settings of the machine.
func (p Place) String() (text string) {
	if p.Omits != "" {
		text += ", without " + p.Omits
	}
	if p.Setting != "" {
		text += ", with " + p.Setting
	}
	if p.IsOffline {
		text += ", offline"
	}
	return text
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
	place.apply(command)
	var out, errorOut strings.Builder
	command.Stdout, command.Stderr = &out, &errorOut
	err := command.Run()
	line := strings.Join(words, " ")
	text := strings.TrimSpace(out.String() + errorOut.String())
	c.Report.Logf("$ %s (via %s%s): %v\n    %.3000s", line, via, place, command.ProcessState,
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
