// One child process. Signals go only to the process that this file has started.

package cluster

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Role is the kind of a process.
type Role string

// The roles. A single node has no peers, and a copy is a restored single node.
const (
	Node    Role = "node"
	Gateway Role = "gateway"
	Site    Role = "site"
	Mirror  Role = "mirror"
	Single  Role = "single"
	Copy    Role = "copy"
)

// Machine has a folder, two addresses, and at most one process.
type Machine struct {
	Name, Folder string
	Role         Role
	Listen, Peer string
	// Settings are further variables, like ONEBOX_VOTE=false.
	Settings []string
	// Token replaces the token of the operator in requests to a staging copy.
	Token string

	process  atomic.Pointer[process]
	isFrozen atomic.Bool

	number int
	// behindRelay is the address at which a node listens, if Peer is that of its relay.
	behindRelay string
	linkDelay   atomic.Int64
}

type process struct {
	*os.Process
	exited chan struct{}
}

// URL returns the base URL for clients.
func (m *Machine) URL() string { return "http://" + m.Listen }

// Path returns the path of a file on the machine.
func (m *Machine) Path(name string) string { return filepath.Join(m.Folder, name) }

// Data returns the data directory.
func (m *Machine) Data() string { return m.Path("data") }

// IsRunning reports whether the process exists.
func (m *Machine) IsRunning() bool {
	p := m.process.Load()
	if p == nil {
		return false
	}
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Freeze suspends the process.
func (m *Machine) Freeze() {
	m.isFrozen.Store(true)
	m.signal(syscall.SIGSTOP)
}

// Thaw continues the process.
func (m *Machine) Thaw() {
	m.signal(syscall.SIGCONT)
	m.isFrozen.Store(false)
}

// Kill ends the process at once.
func (m *Machine) Kill() {
	m.signal(syscall.SIGKILL)
	m.AwaitExit()
	m.isFrozen.Store(false)
}

// Stop ends the process gracefully.
func (m *Machine) Stop() error {
	m.signal(syscall.SIGTERM)
	return m.AwaitExit()
}

// AwaitExit waits until the process has ended.
func (m *Machine) AwaitExit() error {
	if p := m.process.Load(); p != nil {
		select {
		case <-p.exited:
		case <-time.After(time.Minute):
			return fmt.Errorf("%s has not exited after a minute", m.Name)
		}
	}
	return nil
}

// LastLine returns the end of the process's log.
func (m *Machine) LastLine() string {
	text, _ := os.ReadFile(m.Path("output.log"))
	text = bytes.TrimSpace(text)
	return string(text[bytes.LastIndexByte(text, '\n')+1:])
}

// Memory returns the bytes that the process has allocated and touched, or 0.
func (m *Machine) Memory() (bytes int64) {
	text, _ := os.ReadFile(m.procFile("status"))
	_, rest, _ := strings.Cut(string(text), "RssAnon:")
	fmt.Sscan(rest, &bytes)
	return bytes << 10
}

func (m *Machine) procFile(name string) string {
	if !m.IsRunning() {
		return ""
	}
	return fmt.Sprintf("/proc/%d/%s", m.process.Load().Pid, name)
}

func (m *Machine) signal(number syscall.Signal) {
	if p := m.process.Load(); p != nil {
		p.Signal(number)
	}
}

func (m *Machine) spawn(command *exec.Cmd, afterExit func()) error {
	if m.IsRunning() {
		return fmt.Errorf("cannot start %s: it runs already", m.Name)
	}
	log, err := os.OpenFile(m.Path("output.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	command.Stdout, command.Stderr = log, log
	if err := command.Start(); err != nil {
		return err
	}
	p := &process{command.Process, make(chan struct{})}
	m.process.Store(p)
	go func() {
		command.Wait()
		afterExit()
		close(p.exited)
	}()
	return nil
}
