package metadata

// Retention is what a broker's file says about the records of topics that have no retention.ms or cleanup.policy of their own.
// A leader's deletions reach all replicas, so a line that is missing in one file must delete nothing.
type Retention struct {
	// Ms is -1 for no limit.
	Ms      int64 `json:"ms"`
	Delete  bool  `json:"delete,omitempty"`
	Compact bool  `json:"compact,omitempty"`
}

// And returns the retention that removes a record only if both would remove it.
func (r Retention) And(other Retention) Retention {
	ms := max(r.Ms, other.Ms)
	if r.Ms < 0 || other.Ms < 0 {
		ms = -1
	}
	return Retention{Ms: ms, Delete: r.Delete && other.Delete, Compact: r.Compact && other.Compact}
}

// FileRetention returns the retention of a registered broker's file, also while the broker is down. It is unknown for a broker that
// has come from Kafka or from an older release, and has not run since.
func (i *Image) FileRetention(id int32) (_ Retention, known bool) {
	if s := i.brokerState(id); s != nil {
		return s.retention()
	}
	return Retention{}, false
}

// ClusterRetention combines the files of all registered brokers. Dynamic defaults override it.
func (i *Image) ClusterRetention() (all Retention, known bool) {
	for _, s := range i.regs {
		switch r, found := s.retention(); {
		case found && known:
			all = all.And(r)
		case found:
			all, known = r, true
		}
	}
	return all, known
}

func (s *brokerState) retention() (_ Retention, known bool) {
	if s.regRevision == 0 || s.reg.Retention == nil {
		return Retention{}, false
	}
	return *s.reg.Retention, true
}

func retentionChanged(old, new *Image) bool {
	before, wasKnown := old.ClusterRetention()
	now, known := new.ClusterRetention()
	return before != now || wasKnown != known
}

// ShorterRetentions counts the brokers whose files would remove records that the cluster keeps for the sake of another file.
func (i *Image) ShorterRetentions() (brokers int) {
	all, _ := i.ClusterRetention()
	_, timeIsDynamic := i.Config(allBrokers())["log.retention.ms"]
	_, policyIsDynamic := i.Config(allBrokers())["log.cleanup.policy"]
	for _, s := range i.regs {
		r, known := s.retention()
		if known && (!timeIsDynamic && r.Ms != all.Ms || !policyIsDynamic && (r.Delete != all.Delete || r.Compact != all.Compact)) {
			brokers++
		}
	}
	return brokers
}
