// The processes and settings with which a plan begins.

package plan

// The services under test. The TypeScript service also has the methods of the other two.
const (
	TypeScript = "typescript"
	Ledger     = "ledger"
	Payments   = "payments"
)

// Services lists all services.
var Services = []string{TypeScript, Ledger, Payments}

// Topology describes a new cluster and its load.
type Topology struct {
	// Seed selects the requests of the load, and the first version of the TypeScript service.
	Seed        uint64 `json:"seed"`
	Service     string `json:"service"`
	Nodes       int    `json:"nodes"`
	Partitions  int    `json:"partitions"`
	Replicas    int    `json:"replicas,omitempty"`
	Gateways    int    `json:"gateways,omitempty"`
	HeartbeatMs int    `json:"heartbeat_ms,omitempty"`
	Encryption  bool   `json:"encryption,omitempty"`
	Archive     bool   `json:"archive,omitempty"`
	SecondSite  bool   `json:"second_site,omitempty"`
	Mirror      bool   `json:"mirror,omitempty"`
	// Lasting selects small limits, and relays between the nodes.
	Lasting bool `json:"lasting,omitempty"`
	// RoundTripMs is the distance between the three regions of such nodes.
	RoundTripMs int `json:"round_trip_ms,omitempty"`
}

// DrawTopology returns the topology of a seed.
func DrawTopology(seed uint64) Topology {
	random := Random(seed)
	t := Topology{
		Seed:        seed,
		Service:     Pick(random, TypeScript, TypeScript, TypeScript, Ledger, Payments),
		Nodes:       Pick(random, 1, 1, 3, 3, 3, 3, 4, 5),
		Partitions:  Pick(random, 1, 2, 2, 3),
		Gateways:    Pick(random, 0, 0, 1, 2),
		HeartbeatMs: Pick(random, 50, 100),
		Encryption:  random.IntN(3) == 0,
		Archive:     random.IntN(3) > 0,
		Mirror:      random.IntN(3) == 0,
	}
	t.SecondSite = t.Archive && random.IntN(2) == 0
	if t.Nodes > 3 && random.IntN(4) > 0 {
		t.Replicas = 3
	}
	return t
}

// IsTypeScript reports whether the service accepts pushes.
func (t Topology) IsTypeScript() bool { return t.Service == TypeScript }

// HasAccounts reports whether the service has the methods of the ledger.
func (t Topology) HasAccounts() bool { return t.Service != Payments }

// HasPayments reports whether the service has counters, payments and payouts.
func (t Topology) HasPayments() bool { return t.Service == TypeScript || t.Service == Payments }
