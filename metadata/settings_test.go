package metadata

import "testing"

// A setting is stored as the client wrote it. The controller must read it as the brokers do.
func TestElectionRulesReadSettingsAsBrokersDo(t *testing.T) {
	for _, c := range []struct {
		minISR, unclean string
		want            bool
	}{{"2", "false", false}, {" 2", "false ", false}, {"2\t", "fAlse", false}, {"+2", " tRUE", true}} {
		topic := &Topic{Configs: map[string]string{minISRKey: c.minISR, uncleanKey: c.unclean}}
		r := new(Image).rulesOf(&Env{MinInsyncReplicas: 1, UncleanLeaderElection: !c.want}, topic)
		if r.minISR != 2 || r.unclean != c.want {
			t.Errorf("%q and %q are read as %d and %t", c.minISR, c.unclean, r.minISR, r.unclean)
		}
	}
}
