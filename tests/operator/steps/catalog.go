// Package steps is the operator: it draws plans, and performs their steps on a cluster under load.
// Each step creates its own preconditions, so any subset of a plan is a plan, too. This file
// defines the kinds of steps; each further file declares and implements one group of them.
package steps

import (
	"slices"
	"strings"

	"onebox/operator/plan"
	"onebox/operator/report"
)

// kind describes a step.
type kind struct {
	name string
	run  func(*world)
	// weight is the relative frequency. Steps that few topologies allow have a higher one.
	weight int
	// needs is nil if all topologies allow the step.
	needs func(plan.Topology) bool
	// verbs lists the changing verbs of the step, separated by commas.
	verbs string
	// overlaps lets the step begin while a fault lasts. Other steps wait for a healthy cluster.
	overlaps   bool
	isDisaster bool
	// isLasting steps need a topology with lasting conditions.
	isLasting bool
	// isCareless steps make mistakes. They include disasters.
	isCareless bool
}

var catalog = slices.Concat(faultSteps, diskSteps, restartSteps, memberSteps, tenantSteps,
	keySteps, versionSteps, defectSteps, workflowSteps, deliverySteps, subscriptionSteps, inputSteps,
	repairSteps, stagingSteps, tableSteps, personSteps, loginSteps,
	querySteps, pressureSteps, copySteps, spareSteps, successorSteps, disasterSteps, returnSteps,
	lastingSteps, carelessSteps, drillSteps)

var (
	isTypeScript = plan.Topology.IsTypeScript
	hasAccounts  = plan.Topology.HasAccounts
	hasPayments  = plan.Topology.HasPayments
)

func hasPeers(t plan.Topology) bool        { return t.Nodes >= 3 }
func hasFullReplicas(t plan.Topology) bool { return hasPeers(t) && t.Replicas == 0 }
func hasArchive(t plan.Topology) bool      { return t.Archive }
func hasSite(t plan.Topology) bool         { return t.SecondSite }
func isEncrypted(t plan.Topology) bool     { return t.Encryption }

func (k kind) fits(t plan.Topology) bool {
	return (k.needs == nil || k.needs(t)) && (t.Lasting || !k.isLasting)
}

// Mix selects the plans that Draw returns.
type Mix struct {
	Steps     int
	Disasters bool
	Lasting   bool
	Careless  bool
}

func (m Mix) has(k kind) bool {
	return (m.Disasters || !k.isDisaster) && (m.Lasting || !k.isLasting) && (m.Careless || !k.isCareless)
}

// Draw returns the plan of a seed.
func Draw(seed uint64, mix Mix) plan.Plan {
	p := plan.Plan{Topology: plan.DrawTopology(seed)}
	if mix.Lasting {
		p.Topology.Lasting, p.Topology.HeartbeatMs = true, 100
		p.Topology.RoundTripMs = plan.Pick(plan.Random(seed+1<<61), 0, 0, 20, 80)
	}
	var names []string
	for _, k := range catalog {
		if k.fits(p.Topology) && mix.has(k) {
			names = append(names, slices.Repeat([]string{k.name}, k.weight)...)
		}
	}
	random := plan.Random(seed + 1<<63)
	for range mix.Steps {
		name := plan.Pick(random, names...)
		p.Steps = append(p.Steps, plan.Step{Name: name, Seed: random.Uint64N(1000)})
	}
	return p
}

// Expected returns the count zero for each verb, step and check that a batch must reach.
func Expected(mix Mix) report.Counts {
	counts := report.Counts{}
	verbs := foundingVerbs
	for _, k := range catalog {
		if mix.has(k) {
			counts["step "+k.name] = 0
			verbs += "," + k.verbs
		}
	}
	for _, verb := range splitVerbs(verbs) {
		counts["verb "+verb] = 0
	}
	for _, check := range report.Checks {
		counts["check "+string(check)] = 0
	}
	return counts
}

func splitVerbs(list string) (verbs []string) {
	for verb := range strings.SplitSeq(list, ",") {
		if verb = strings.TrimSpace(verb); verb != "" {
			verbs = append(verbs, verb)
		}
	}
	return verbs
}
