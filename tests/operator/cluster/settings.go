// The command lines and settings of processes. A child inherits no variable except PATH.

package cluster

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

const commonSettings = `
chaos = true
log_format = "text"
cache_bytes = 33554432
flush_bytes = 65536
archive_interval_ms = 500
archive_samples = 0
rebalance_interval_ms = 100
[gateway]
authentication = "required"
`

// The limits of a topology with lasting conditions. Flushes and uploads are then frequent.
const (
	DiskFreeMin   = 640 << 20
	DirtyBytesMax = 1 << 20
)

var smallLimits = fmt.Sprintf(`
log_replay_bytes_max = "1MiB"
archive_checkpoint_bytes = "256KiB"
history_bytes = "1MiB"
disk_free_min = %d
dirty_bytes_max = %d
`, DiskFreeMin, DirtyBytesMax)

const webhookSettings = `
[[gateway.webhooks]]
method = "ReceivePayout"
secrets = ["whsec_b3BlcmF0b3Itb3BlcmF0b3Itb3BlcmF0b3I="]
`

func (c *Cluster) settings() string {
	t := c.Topology
	text := fmt.Sprintf("heartbeat_ms = %d\n", cmp.Or(t.HeartbeatMs, 100)) + commonSettings
	if t.Lasting {
		text = smallLimits + text
	}
	if t.IsTypeScript() && !t.Encryption {
		// The service has personal fields, and the plan decides whether the cluster gets a keyring.
		text = "without_keyring = true\n" + text
	}
	if t.HasPayments() {
		return fmt.Sprintf("endpoints = \"provider=%s\"\n", c.ProviderURL) + text + webhookSettings
	}
	return text
}

func (c *Cluster) arguments(m *Machine) []string {
	peers := Peers(c.Machines(Node))
	serve := []string{"serve", "--data", m.Data(), "--listen", m.Listen}
	switch m.Role {
	case Node:
		return append(serve, "--peer-listen", cmp.Or(m.behindRelay, m.Peer), "--peers", peers)
	case Gateway:
		return []string{"gateway", "--listen", m.Listen, "--peers", peers}
	case Site:
		return append(serve, "--follow", m.Archive(), "--primary", peers, "--timeline", c.Timeline)
	case Mirror:
		if single := c.Any(Single); single != nil && peers == "" {
			peers = single.URL()
		}
		return []string{"mirror", "--to", m.Database(), "--data", m.Data(), "--at", peers}
	}
	return serve
}

func (c *Cluster) variables(m *Machine) []string {
	variables := []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + m.Folder,
		"ONEBOX_SETTINGS=" + c.Path("settings.toml")}
	if c.Bundle != "" {
		variables = append(variables, "ONEBOX_SERVICE="+c.Bundle)
	}
	if m.Role == Node {
		variables = append(variables, fmt.Sprint("ONEBOX_REPLICAS=", c.Topology.Replicas))
	}
	if m.behindRelay != "" {
		variables = append(variables, "ONEBOX_PEER_ADDRESS="+m.Peer)
	}
	if c.Topology.Archive && (m.Role == Node || m == c.Desk) {
		variables = append(variables, "ONEBOX_ARCHIVE="+m.Archive())
	}
	if c.HasKeyring() && m.Role != Gateway {
		variables = append(variables, "ONEBOX_KEYRING="+m.Path("keys"),
			"ONEBOX_MASTER_KEY=file:"+c.Path("master.key"))
	}
	return append(variables, m.Settings...)
}

func (c *Cluster) command(ctx context.Context, m *Machine, arguments []string) *exec.Cmd {
	command := exec.CommandContext(ctx, c.Binary, arguments...)
	command.Dir = m.Folder
	command.Env = c.variables(m)
	// The kernel ends the child even if the operator is killed.
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return command
}
