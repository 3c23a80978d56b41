package cli

import "testing"

func TestEveryRouteKeepsTheRules(t *testing.T) {
	t.Parallel()
	for n := 0; ; n++ {
		rest := n
		upTo := func(last int) (digit int) {
			digit, rest = rest%(last+1), rest/(last+1)
			return digit
		}
		f := routeFacts{
			WebCommand(upTo(int(ServersCommand))), ServersSource(upTo(int(TypedServers))), upTo(1) == 1,
			upTo(1) == 1, serversState(upTo(int(serversWithCalls))), portState(upTo(int(foreignCluster))),
		}
		if rest > 0 {
			return
		}
		got := f.choose()
		rule := func(name string, applies, holds bool) {
			if applies && !holds {
				t.Errorf("%s: %+v takes route %d", name, f, got)
			}
		}
		fails, respond := got == failAmbiguous || got == failUnreachable, f.serversRespond()
		differs := f.port == copiedCluster || f.port == foreignCluster
		implicit := f.source == ServersFromEnvironment || f.source == ServersFromFile
		oldLine := !f.typedHTTP && f.command <= BalanceCommand
		deadSource := f.command == FollowCommand && f.source == ServersFromEnvironment && f.servers == serversUnknown
		onStandby := oldLine && f.command == FollowCommand && f.source == ServersFromEnvironment && differs && !f.kafkaOnlyLogin

		rule("--http is never replaced", !fails, f.typedHTTP == (got == toTypedHTTP))
		rule("--http wins", f.typedHTTP && f.command != BrokerCommand && (!respond || !differs || f.source < ServersFromFile), !fails)
		rule("-b wins", !f.typedHTTP && f.source == TypedServers && respond, got == toServers)
		rule("two typed addresses agree", f.typedHTTP && f.source == TypedServers && respond && differs, fails)
		rule("two implicit addresses are proven to agree",
			oldLine && f.command != BalanceCommand && !deadSource && !onStandby && implicit && f.servers != serversNotGregor && f.port != noBroker && f.port != sameCluster, fails)
		rule("gregor broker uses one cluster", f.command == BrokerCommand && (differs || !respond), fails || got == toServers)
		rule("a new command has no default port", f.command == ServersCommand && !f.typedHTTP, got != toLocalHTTP && fails != respond)
		rule("only servers that respond are used", got == toServers, respond)
		rule("a port without a broker is no obstacle", f.port == noBroker && respond, !fails)
		rule("a line of 0.4 for the local cluster works",
			oldLine && f.port == sameCluster && f.servers != serversNotGregor, !fails)
		rule("a line of 0.4 without addresses works", oldLine && f.source == DefaultServers && f.port == unproven, !fails)
		rule("no password goes to a guess",
			got == toLocalHTTP, onStandby || f.port == sameCluster || f.port == unproven && (f.source == DefaultServers || f.servers == serversNotGregor || deadSource))
		rule("follow works on a standby whose environment names the primary", onStandby, got == toLocalHTTP)
		rule("follow works without its source", deadSource && f.port == unproven, !fails)
		rule("no file's password goes to another cluster", f.source == ServersFromFile && respond && f.port == foreignCluster, fails || got == toServers)
		rule("a certificate or a token stays in use", f.kafkaOnlyLogin && f.servers == serversWithCalls, got != toLocalHTTP)
	}
}

func TestPortStandsInOnlyForItsOwnCluster(t *testing.T) {
	t.Parallel()
	var node, older identity
	node.Addresses, node.Peers = []string{":9094", "a:31094", "localhost:9095"}, []string{"b:9094", "localhost:9095", "localhost:9096"}
	for _, c := range []struct {
		id                    identity
		servers               string
		refused, acceptedHere bool
	}{
		{node, "c:1,a:31094", true, true},
		{node, "b:9094", true, true},
		{node, "localhost:9096", true, true},
		{node, "localhost:9095", false, true},
		{node, "localhost:9094", false, true},
		{node, "localhost:31094", false, true},
		{node, "c:9094", false, true},
		{node, "c:9095", false, false},
		{node, "localhost:9092", false, false},
		{node, "", false, false},
		{older, "a:9092", false, true},
		{older, "localhost:9094", false, false},
	} {
		for accepts, want := range map[bool]bool{false: c.refused, true: c.acceptedHere} {
			if c.id.hasOneOf(c.servers, func(string) bool { return accepts }) != want {
				t.Errorf("%s, accepting %v: want %v", c.servers, accepts, want)
			}
		}
	}
}
