package cli

// WebCommand says where release 0.4 sends a command without --http. Scripts rely on that. COMPAT(0.4)
type WebCommand int

const (
	// LocalCommand goes to this machine's HTTP port, whatever the bootstrap servers are.
	LocalCommand WebCommand = iota
	// FollowCommand is a LocalCommand for a migration, during which the environment may still name the link's source.
	FollowCommand
	// BalanceCommand goes to the HTTP port of the bootstrap server.
	BalanceCommand
	// BrokerCommand is a BalanceCommand that also sends Kafka requests to the bootstrap servers.
	BrokerCommand
	// ServersCommand is not in release 0.4, and has no default HTTP port. COMPAT(0.4)
	ServersCommand
)

// ServersSource says what names the bootstrap servers.
type ServersSource int

const (
	DefaultServers ServersSource = iota
	ServersFromEnvironment
	ServersFromFile
	TypedServers
)

type serversState int

const (
	serversUnknown serversState = iota // not asked, unreachable, or they reject the client
	serversNotGregor
	serversWithoutCalls // COMPAT(0.4): release 0.4
	serversWithCalls
)

// portState is what is known of the typed HTTP address, or else of the local one.
type portState int

const (
	noBroker   portState = iota
	portSilent           // it hangs or is starting
	unproven             // a broker that may or may not belong to the bootstrap servers
	sameCluster
	copiedCluster // another running cluster with the same id, such as a drill
	foreignCluster
)

// routeFacts has everything that the choice of a route depends on.
type routeFacts struct {
	command        WebCommand
	source         ServersSource
	typedHTTP      bool
	kafkaOnlyLogin bool
	servers        serversState
	port           portState
}

type route int

const (
	failUnreachable route = iota
	failAmbiguous
	toTypedHTTP
	toLocalHTTP
	toServers
)

func (f routeFacts) serversRespond() bool { return f.servers >= serversWithoutCalls }

// serversMatter is false if --http overrides the servers. A file's servers still say for which cluster its password is.
func (f routeFacts) serversMatter() bool {
	return !f.typedHTTP || f.command == BrokerCommand || f.source >= ServersFromFile
}

// impliesLocalPort says that the command line may mean the local HTTP port instead of the servers.
func (f routeFacts) impliesLocalPort() bool {
	local := f.command == LocalCommand || f.command == FollowCommand
	return f.command != ServersCommand && (f.source == DefaultServers || local && f.source != TypedServers)
}

// localPortMayStandIn says that the local HTTP port may replace servers that cannot be asked, if it belongs to their cluster.
func (f routeFacts) localPortMayStandIn() bool {
	return f.servers == serversUnknown && f.command != BrokerCommand && f.command != ServersCommand
}

// serversMayBeSource says that the servers are probably the source of a link, which may have failed.
func (f routeFacts) serversMayBeSource() bool {
	return f.servers == serversNotGregor || f.servers == serversUnknown && f.environmentMayNameSource()
}

func (f routeFacts) environmentMayNameSource() bool {
	return f.command == FollowCommand && f.source == ServersFromEnvironment
}

func (f routeFacts) portIsOtherCluster() bool {
	return f.port == copiedCluster || f.port == foreignCluster
}

// portMatters says whether choose looks at port.
func (f routeFacts) portMatters() bool {
	if f.typedHTTP {
		return f.serversMatter() && f.serversRespond()
	}
	return f.impliesLocalPort() || f.localPortMayStandIn()
}

// choose picks the route. A typed address wins over an implicit one. Two addresses of equal rank must be the same running cluster.
func (f routeFacts) choose() route {
	if !f.portMatters() {
		f.port = noBroker
	}
	switch {
	case f.command == BrokerCommand && !f.serversRespond():
		return failUnreachable
	case f.typedHTTP:
		if f.port == foreignCluster || f.port == copiedCluster && (f.source == TypedServers || f.command == BrokerCommand) {
			return failAmbiguous
		}
		return toTypedHTTP
	case f.portIsOtherCluster():
		if f.environmentMayNameSource() && !f.kafkaOnlyLogin { // a standby, in a shell for the primary
			return toLocalHTTP
		}
		return failAmbiguous
	// The default names no cluster.
	case f.port == sameCluster || f.port == unproven && (f.source == DefaultServers || f.serversMayBeSource()):
		if f.kafkaOnlyLogin && f.servers == serversWithCalls {
			return toServers
		}
		return toLocalHTTP
	case !f.serversRespond():
		return failUnreachable
	case f.port != noBroker && f.source != DefaultServers:
		return failAmbiguous
	}
	return toServers
}
