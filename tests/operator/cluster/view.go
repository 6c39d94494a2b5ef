// The health of the cluster, as its admin API reports it.

package cluster

import (
	"cmp"
	"fmt"
	"slices"

	"onebox/operator/report"
)

// AdminPath begins the routes of the admin API.
const AdminPath = "/onebox/v1/admin/"

// View is the cluster as one node sees it.
type View struct {
	Node  string
	Nodes []struct {
		ID, Address string
		Report      struct{ Replicas []struct{ EventsMissing int } }
	}
	Partitions []struct {
		Leader           string
		Term             int
		Voters, Learners []string
	}
	Plan     *struct{ Moves, Obstacles []any }
	Problems []struct{ Kind, Title, Node string }
}

// Admin reads a route of the admin API at any node.
func (c *Cluster) Admin(tenant, route string, target any) error {
	return c.Send(Request{To: c.Any(Node), Tenant: tenant, Path: AdminPath + route}).Decode(target)
}

// View returns the view of a node.
func (c *Cluster) View(m *Machine) (view View, err error) {
	err = c.Send(Request{To: m, Path: AdminPath + "cluster"}).Decode(&view)
	return view, err
}

// Ready returns an error unless a machine accepts requests.
func (c *Cluster) Ready(m *Machine) error {
	if !m.IsRunning() {
		return fmt.Errorf("%s has exited: %s", m.Name, m.LastLine())
	}
	return c.Send(Request{To: m, Path: "/health/ready"}).Err()
}

// Healthy returns an error unless all machines are ready, and all partitions have their voters and
// events. The cluster must then survive the loss of a minority.
func (c *Cluster) Healthy() error {
	for _, m := range c.Machines(Node, Gateway, Site) {
		if err := c.Ready(m); err != nil {
			return err
		}
	}
	view, err := c.View(c.Any(Node))
	if err != nil {
		return err
	}
	voters := cmp.Or(c.Topology.Replicas, len(c.Machines(Node)))
	for number, p := range view.Partitions {
		if p.Leader == "" || len(p.Voters) != voters || len(p.Learners) > 0 {
			return fmt.Errorf("partition %d needs %d voters, and has %+v", number, voters, p)
		}
	}
	if p := view.Plan; c.Topology.Replicas > 0 && (p == nil || len(p.Moves)+len(p.Obstacles) > 0) {
		return fmt.Errorf("the placement is not complete: %+v", p)
	}
	for _, node := range view.Nodes {
		for _, replica := range node.Report.Replicas {
			if replica.EventsMissing > 0 {
				return fmt.Errorf("node %s lacks old events", node.ID)
			}
		}
	}
	return report.Expect(!view.Shows("nodeDown", "linkDown", "notReady", "diskFull"),
		"the console shows %+v", view.Problems)
}

// Shows reports whether the console has a problem of one of the kinds.
func (v View) Shows(kinds ...string) bool {
	for _, problem := range v.Problems {
		if slices.Contains(kinds, problem.Kind) {
			return true
		}
	}
	return false
}
