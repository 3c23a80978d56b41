package metadata

// keyBalancer is the key of the BalancerMemory.
const keyBalancer = "balancer"

// BalancerMemory has what the balancer must still know after all controllers have restarted. Times are in Unix milliseconds.
type BalancerMemory struct {
	V int `json:"v"`
	// ReassignedMs is when somebody else last reassigned a partition, and UnpinnedMs when an operator last ended the wait after that.
	ReassignedMs int64 `json:"reassignedMs,omitempty"`
	UnpinnedMs   int64 `json:"unpinnedMs,omitempty"`
	// Outage says that so many brokers are down that they will probably come back. OutageEndedMs is when that last ended.
	Outage        bool  `json:"outage,omitempty"`
	OutageEndedMs int64 `json:"outageEndedMs,omitempty"`
	// Down has the brokers that are down and have replicas.
	Down map[int32]Downtime `json:"down,omitempty"`
	// HealsByFile says that the controller's properties file has turned the balancer on, which brokers cannot see otherwise.
	HealsByFile bool `json:"healsByFile,omitempty"`
	// Agreed is the balance.Agreement: the settings that all brokers last had in common.
	Agreed [3]map[string]string `json:"agreed,omitzero"`
	// Factors has the replication factors that topics are being raised to, by topic id.
	Factors map[string]int `json:"factors,omitempty"`
}

// Downtime says since when a broker is down. It holds only while Broker.Revision is Revision: the broker may have been up meanwhile.
type Downtime struct {
	SinceMs  int64 `json:"sinceMs"`
	Revision int64 `json:"revision"`
}

func (m BalancerMemory) version() int { return m.V }

type balancerState struct {
	memory   BalancerMemory
	revision int64
}

// BalancerMemory returns what the balancer has stored. Its maps must not be written.
func (i *Image) BalancerMemory() BalancerMemory { return i.balancer.memory }

// Remember plans to store the balancer's memory.
func Remember(img *Image, m BalancerMemory) Plan {
	m.V = 1
	return Plan{Commit: []Change{{Op: Op{Kind: OpPut, Key: keyBalancer, Value: encode(m)}, Expect: img.balancer.revision}}}
}
