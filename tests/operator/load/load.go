// Package load has the users of a service. They send requests during all steps, record the
// responses, and compare them with the model. This file starts and stops them.
package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/model"
	"onebox/operator/outside"
	"onebox/operator/plan"
	"onebox/operator/report"
)

// Tenants are the tenants whose rows the model knows.
var Tenants = []string{"default", "acme", "globex"}

// Users are the customers of each tenant.
var Users = []string{"ann", "bob"}

const (
	clients     = 6
	clientPause = 300 * time.Millisecond
)

// Load is the clients of one cluster, and their records.
type Load struct {
	Provider *outside.Provider
	Receiver *outside.Receiver
	// Tokens has the API key of each user.
	Tokens map[string]string
	// LacksOldEvents is set after a command has given up events.
	LacksOldEvents bool

	cluster *cluster.Cluster
	report  *report.Report
	actions []model.Action
	randoms []*rand.Rand
	serial  atomic.Int64
	shift   *shift
	watches []*Watch
	// hasLoss is set from a named loss until the next audit, and hadLoss for ever.
	hasLoss, hadLoss bool

	mutex     sync.Mutex
	writes    model.Writes
	histories map[string]model.History
	orders    []*order
}

// shift is the work of the clients between two stops.
type shift struct {
	ending  chan struct{}
	abort   context.CancelFunc
	clients sync.WaitGroup
}

// visit is the context of one activity of a client.
type visit struct {
	context.Context
	random       *rand.Rand
	tenant, user string
}

// New returns a stopped load.
func New(c *cluster.Cluster, provider *outside.Provider, receiver *outside.Receiver) *Load {
	random := plan.Random(^c.Topology.Seed)
	l := &Load{Provider: provider, Receiver: receiver, Tokens: map[string]string{}, cluster: c,
		report: c.Report, actions: drawActions(random), histories: map[string]model.History{}}
	for range clients {
		l.randoms = append(l.randoms, plan.Random(random.Uint64()))
	}
	return l
}

// Start starts the clients, unless they run.
func (l *Load) Start() {
	if l.shift != nil {
		return
	}
	ctx, abort := context.WithCancel(context.Background())
	l.shift = &shift{ending: make(chan struct{}), abort: abort}
	l.shift.clients.Add(clients)
	for _, random := range l.randoms {
		go l.runClient(ctx, l.shift, random)
	}
}

// Stop lets each client finish its activity.
func (l *Load) Stop() {
	if l.shift != nil {
		close(l.shift.ending)
		l.shift.clients.Wait()
		l.shift.abort()
		l.shift = nil
	}
}

// Abort stops the clients at once. Their open requests have an unknown outcome.
func (l *Load) Abort() {
	if l.shift != nil {
		l.shift.abort()
	}
	l.Stop()
}

// Close stops the clients and the watches.
func (l *Load) Close() {
	l.Abort()
	for _, watch := range l.watches {
		watch.Close()
	}
}

// Name returns a unique name.
func (l *Load) Name(prefix string) string { return fmt.Sprintf("%s%05d", prefix, l.serial.Add(1)) }

func (l *Load) runClient(ctx context.Context, s *shift, random *rand.Rand) {
	defer s.clients.Done()
	activities := l.activities()
	for {
		// The clients wake at the same moments, so that their requests overlap under a light load.
		select {
		case <-s.ending:
			return
		case <-time.After(time.Until(time.Now().Add(clientPause).Truncate(clientPause))):
		}
		v := visit{ctx, random, plan.Pick(random, Tenants...), plan.Pick(random, Users...)}
		plan.Pick(random, activities...)(v)
	}
}

func (l *Load) activities() []func(visit) {
	t := l.cluster.Topology
	all := []func(visit){l.changeValues, l.changeValues, l.changeValues, l.readValues, l.readValues}
	if t.HasAccounts() {
		all = append(all, l.sendMoney)
	}
	if t.HasPayments() {
		all = append(all, l.deferWork, l.deposit)
	}
	if t.IsTypeScript() {
		all = append(all, l.addNote, l.listNotes, l.beginOrder, l.steerOrder)
	}
	return all
}

func (v visit) partner() string {
	return Tenants[(slices.Index(Tenants, v.tenant)+1+v.random.IntN(len(Tenants)-1))%len(Tenants)]
}
