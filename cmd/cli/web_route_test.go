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
			loginKind(upTo(int(kafkaOnlyLogin))), serversState(upTo(int(serversWithCalls))), portState(upTo(int(foreignCluster))),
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
		oldLine := !f.typedHTTP && (f.command == LocalCommand || f.command == BalanceCommand)

		rule("--http is never replaced", !fails, f.typedHTTP == (got == toTypedHTTP))
		rule("--http wins", f.typedHTTP && f.command != BrokerCommand && (!respond || !differs || f.source < ServersFromFile), !fails)
		rule("-b wins", !f.typedHTTP && f.source == TypedServers && respond, got == toServers)
		rule("two typed addresses agree", f.typedHTTP && f.source == TypedServers && respond && differs, fails)
		rule("two implicit addresses are proven to agree",
			oldLine && f.command == LocalCommand && implicit && f.servers != serversNotGregor && f.port != noBroker && f.port != sameCluster, fails)
		rule("gregor broker uses one cluster", f.command == BrokerCommand && (differs || !respond), fails || got == toServers)
		rule("a new command has no default port", f.command == ServersCommand && !f.typedHTTP, got != toLocalHTTP && fails != respond)
		rule("only servers that respond are used", got == toServers, respond)
		rule("a port without a broker is no obstacle", f.port == noBroker && respond, !fails)
		rule("a line of 0.4 for the local cluster works",
			oldLine && f.port == sameCluster && f.servers != serversNotGregor && (respond || f.source != TypedServers || f.login == httpOnlyLogin), !fails)
		rule("a line of 0.4 without addresses works", oldLine && f.source == DefaultServers && f.port == unproven, !fails)
		rule("no password goes to a guess",
			got == toLocalHTTP, f.port == sameCluster || f.port == unproven && (f.source == DefaultServers || f.servers == serversNotGregor))
		rule("no file's password goes to another cluster", f.source == ServersFromFile && respond && f.port == foreignCluster, fails || got == toServers)
		rule("a certificate or a token stays in use", f.login == kafkaOnlyLogin && f.servers == serversWithCalls, got != toLocalHTTP)
	}
}

func TestPortStandsInOnlyForItsOwnListeners(t *testing.T) {
	t.Parallel()
	for servers, want := range map[string]bool{"localhost:9094": true, "b:1,a:9094": true, "b:9094": false, "localhost:9092": false, "": false} {
		if listensAt([]string{"a:9094"}, servers) != want || listensAt(nil, servers) != (servers == "localhost:9092") {
			t.Error(servers)
		}
	}
}
