// Delays the bytes between nodes. With lasting conditions, the peer address of a node is its relay.

package cluster

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// chunksMax bounds the data in transit on one connection.
const chunksMax = 1024

type chunk struct {
	due   time.Time
	bytes []byte
}

// SetLinkDelay adds a time to the round trips between a node and all others.
func (m *Machine) SetLinkDelay(delay time.Duration) { m.linkDelay.Store(int64(delay)) }

// roundTrip returns the delay of a link. The machines stand in three regions.
func (c *Cluster) roundTrip(from, to *Machine) time.Duration {
	if from == nil || from == to {
		return 0
	}
	delay := time.Duration(max(from.linkDelay.Load(), to.linkDelay.Load()))
	if from.number%3 != to.number%3 {
		delay += time.Duration(c.Topology.RoundTripMs) * time.Millisecond
	}
	return delay
}

// relay accepts connections until the process has exited, so that a stopped node refuses them.
func (c *Cluster) relay(m *Machine) (io.Closer, error) {
	listener, err := net.Listen("tcp", m.Peer)
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			go c.forward(near, m)
		}
	}()
	return listener, nil
}

func (c *Cluster) forward(near net.Conn, to *Machine) {
	defer near.Close()
	far, err := net.Dial("tcp", to.behindRelay)
	if err != nil {
		return
	}
	defer far.Close()
	from := c.sender(near)
	delay := func() time.Duration { return c.roundTrip(from, to) / 2 }
	go copyLate(far, near, delay)
	copyLate(near, far, delay)
}

// copyLate closes its target at the end.
func copyLate(to, from net.Conn, delay func() time.Duration) {
	chunks := make(chan chunk, chunksMax)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 64<<10)
		for {
			count, err := from.Read(buffer)
			if err != nil {
				return
			}
			chunks <- chunk{time.Now().Add(delay()), slices.Clone(buffer[:count])}
		}
	}()
	for next := range chunks {
		time.Sleep(time.Until(next.due))
		if _, err := to.Write(next.bytes); err != nil {
			from.Close()
		}
	}
	to.Close()
}

// sender returns the machine whose process has opened a connection, or nil for a verb.
func (c *Cluster) sender(connection net.Conn) *Machine {
	port := func(address net.Addr) string { return fmt.Sprintf(":%04X", address.(*net.TCPAddr).Port) }
	table, _ := os.ReadFile("/proc/net/tcp")
	var sockets []string
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		if len(fields) > 9 && strings.HasSuffix(fields[1], port(connection.RemoteAddr())) &&
			strings.HasSuffix(fields[2], port(connection.LocalAddr())) {
			sockets = append(sockets, "socket:["+fields[9]+"]")
		}
	}
	for _, m := range c.Machines() {
		files, _ := filepath.Glob(m.procFile("fd/*"))
		for _, file := range files {
			if target, _ := os.Readlink(file); slices.Contains(sockets, target) {
				return m
			}
		}
	}
	return nil
}
