// Package cluster runs the binaries of onebox, and reaches them through their verbs and routes. It
// has no knowledge of the services. This file keeps the list of machines.
package cluster

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"onebox/operator/plan"
	"onebox/operator/report"
)

// Options describe a cluster.
type Options struct {
	Topology plan.Topology
	Binary   string
	// Bundle is the first version of a TypeScript service. All processes start with it.
	Bundle      string
	Folder      string
	ProviderURL string
	Report      *report.Report
}

// Cluster is a set of machines on one loopback address.
type Cluster struct {
	Options
	// Desk is the machine on which the operator runs verbs.
	Desk *Machine
	// Token is the key of the administrator.
	Token string
	// Timeline identifies the current cluster in the archive.
	Timeline string
	// HasUnfinishedPush is set when a verb reports a copy that ends inside a push.
	HasUnfinishedPush atomic.Bool
	hasAddedKeyring   atomic.Bool

	host    string
	mutex   sync.Mutex
	created []*Machine
	active  []*Machine
}

// New prepares the folder of a cluster without machines.
func New(options Options) (*Cluster, error) {
	// An address of its own keeps other programs from taking the port of a stopped node.
	host := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(250), rand.IntN(250), 1+rand.IntN(250))
	c := &Cluster{Options: options, host: host}
	c.Desk = &Machine{Name: "desk", Folder: c.Path("desk")}
	err := cmp.Or(os.Mkdir(c.Desk.Folder, 0o755), os.Mkdir(c.Path(string(SharedStore)), 0o755),
		os.WriteFile(c.Path(string(BrokenStore)), nil, 0o644), c.Mount(c.Desk, SharedStore),
		os.WriteFile(c.Path("settings.toml"), []byte(c.settings()), 0o644))
	if err == nil && c.Topology.Encryption {
		err = cmp.Or(c.SetMasterKeys(0), c.Run("keyring create").Err)
	}
	return c, err
}

// Path returns the path of a file that all machines share.
func (c *Cluster) Path(name string) string { return filepath.Join(c.Folder, name) }

// NewMachine prepares a machine, which receives no requests of the load before Enlist.
func (c *Cluster) NewMachine(role Role) (*Machine, error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	number := len(c.created)
	m := &Machine{
		Name:   fmt.Sprint(role, number),
		Folder: c.Path(fmt.Sprint(role, number)),
		Role:   role,
		Listen: fmt.Sprintf("%s:%d", c.host, 10000+number),
		Peer:   fmt.Sprintf("%s:%d", c.host, 11000+number),
		number: number,
	}
	if role == Node && c.Topology.Lasting {
		m.behindRelay = fmt.Sprintf("%s:%d", c.host, 12000+number)
	}
	c.created = append(c.created, m)
	return m, cmp.Or(os.Mkdir(m.Folder, 0o755), c.Mount(m, SharedStore), c.CopyKeyring(c.Desk, m))
}

// Enlist makes a machine a part of the deployment.
func (c *Cluster) Enlist(m *Machine) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.active = append(c.active, m)
}

// Delist undoes Enlist. The process keeps running.
func (c *Cluster) Delist(m *Machine) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.active = Without(c.active, m)
}

// Machines returns the enlisted machines with the roles, or all of them without a role.
func (c *Cluster) Machines(roles ...Role) []*Machine {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return slices.DeleteFunc(slices.Clone(c.active), func(m *Machine) bool {
		return len(roles) > 0 && !slices.Contains(roles, m.Role)
	})
}

// Any selects a machine as a load balancer does: a running one if possible. It can return nil.
func (c *Cluster) Any(roles ...Role) (chosen *Machine) {
	machines := c.Machines(roles...)
	for _, i := range rand.Perm(len(machines)) {
		if chosen = machines[i]; chosen.IsRunning() && !chosen.isFrozen.Load() {
			break
		}
	}
	return chosen
}

// Start starts the process of a machine, and does not wait for it.
func (c *Cluster) Start(m *Machine) error {
	c.Report.Logf("start %s", m.Name)
	c.Report.Count("verb " + c.arguments(m)[0])
	command := c.command(context.Background(), m, c.arguments(m))
	if m.behindRelay == "" {
		return m.spawn(command, func() {})
	}
	relay, err := c.relay(m)
	if err != nil {
		return err
	}
	if err = m.spawn(command, func() { relay.Close() }); err != nil {
		relay.Close()
	}
	return err
}

// Close kills all processes.
func (c *Cluster) Close() {
	for _, m := range c.created {
		m.Kill()
	}
	client.CloseIdleConnections()
}

// Without returns the machines except some.
func Without(machines []*Machine, omitted ...*Machine) []*Machine {
	return slices.DeleteFunc(slices.Clone(machines), func(m *Machine) bool {
		return slices.Contains(omitted, m)
	})
}

// Peers returns the peer addresses of machines, separated by commas.
func Peers(machines []*Machine) string {
	var addresses []string
	for _, m := range machines {
		addresses = append(addresses, m.Peer)
	}
	return strings.Join(addresses, ",")
}
