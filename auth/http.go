package auth

import "net/netip"

// HTTPPolicy has the facts about a broker that decide whether an HTTP request needs a login. The principle is that
// HTTP serves an anonymous client no more than the broker's Kafka listeners would.
type HTTPPolicy struct {
	// AnonymousRemote says that a listener serves clients on other machines without authentication.
	// AnonymousLocal says the same of clients on this machine.
	AnonymousRemote, AnonymousLocal bool
	// Authenticates says that at least one listener for clients or brokers requires authentication.
	Authenticates bool
	// Authorizes says that the broker has an authorizer, whose ACLs limit User:ANONYMOUS too.
	Authorizes bool
	// Testing says that the broker is for tests, where the console is open to other machines.
	Testing bool
}

// HTTPAction is what an HTTP request does, as far as that matters for the need of a login.
type HTTPAction int

// The actions. Probes and /metrics never need a login, and have none.
const (
	// UseAPI is the least that any request to the schema registry, /follow or /test does, such as asking for the registry's version.
	UseAPI HTTPAction = iota
	// ChangeSchemas registers or deletes schemas, or changes their settings.
	ChangeSchemas
	// ChangeEncryptionKeys can make encrypted records unreadable.
	ChangeEncryptionKeys
	// ControlTests injects faults or resets the broker.
	ControlTests
	// UseConsole shows or changes what the console offers.
	UseConsole
	// ChangeAccess changes passwords, ACLs or quotas in the console.
	ChangeAccess
	// ReadLink reads the state of a cluster link, or of the balancer.
	ReadLink
	// ChangeLink adds, changes or ends a cluster link, or pauses the balancer.
	ChangeLink
	// ReadProtectedMetrics reads metrics for which the configuration requires a login.
	ReadProtectedMetrics
	// ChangeBucket makes the cluster the one that writes to its bucket, or brings a topic back from there.
	ChangeBucket
	// ReadSchemas reads schemas, their settings or encrypted keys.
	ReadSchemas
	// ReadMetricsWithNames reads metrics that name topics, groups and clients, where the configuration does not say who may.
	ReadMetricsWithNames
)

// HTTPOrigin says where a request comes from.
type HTTPOrigin struct {
	// Local says that the client is on this machine, and that no proxy forwarded the request.
	Local bool
	// OwnHost says that the request names a host that no other site can have. A page of another site
	// can point its own name at this machine (DNS rebinding).
	OwnHost bool
}

// OriginOf classifies a request by its peer's address and port, its host and its headers.
func OriginOf(remoteAddr, host string, headers map[string][]string) HTTPOrigin {
	from, _ := netip.ParseAddrPort(remoteAddr) // an invalid address is not a loopback address
	return HTTPOrigin{Local: from.Addr().Unmap().IsLoopback() && !Forwarded(headers), OwnHost: OwnHost(host)}
}

// NeedsLogin is the one decision whether an anonymous HTTP request is rejected. If it is not, the
// request continues as User:ANONYMOUS, and the authorizer has the last word.
func (p HTTPPolicy) NeedsLogin(action HTTPAction, from HTTPOrigin) bool {
	fromThisMachine := p.AnonymousLocal && from.Local && from.OwnHost
	kafkaServes := p.AnonymousRemote || fromThisMachine
	// The console shows records, and browsers reach it. Other machines need ACLs to limit them, or a broker for tests.
	consoleServes := fromThisMachine || from.OwnHost &&
		(p.AnonymousLocal && p.AnonymousRemote && p.Authorizes || p.Testing && (p.AnonymousRemote || !p.Authenticates))
	switch action {
	case UseAPI:
		return !kafkaServes && p.Authorizes
	case ReadSchemas, ChangeSchemas, ControlTests:
		return !kafkaServes && (p.Authorizes || p.Authenticates)
	case ReadMetricsWithNames: // They also name what ACLs hide from User:ANONYMOUS.
		return p.Authorizes || !kafkaServes && p.Authenticates
	case ChangeEncryptionKeys:
		return !kafkaServes
	case UseConsole:
		return !consoleServes
	case ChangeAccess: // A password that is set here opens the listeners that authenticate.
		return !consoleServes || p.Authenticates
	case ReadLink:
		return !consoleServes || p.NeedsLogin(UseAPI, from)
	case ChangeLink: // A link makes brokers connect to the addresses that it names, and brings ACLs.
		return !fromThisMachine || p.Authenticates
	case ChangeBucket: // A take-over stops the backup of another cluster.
		return !fromThisMachine || p.Authenticates
	case ReadProtectedMetrics:
	}
	return true
}
