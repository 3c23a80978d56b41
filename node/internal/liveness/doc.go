// Package liveness is the failure detector. It notices failed nodes long before their sessions expire.
//
// [PortWatch] notices a process that died on a machine that still runs, by its closed port.
//
// [Monitor] notices the failures that close no connection. The controller sends heartbeats to each
// broker, and the standby controllers send heartbeats to the controller:
//
//	monitor.go    one beat: whom to watch, sending heartbeats, asking second observers
//	messages.go   the two calls between nodes, and their responses
//	silence.go    how long a node has been silent, and its adaptive limit (pure)
//	observers.go  the choice of second observers (pure)
//	decide.go     what follows from the observations (pure)
//	carry_out.go  writes a decision to the metadata
//	self.go       what a node concludes about itself: the acks=1 rule, and a watch that lags
//
// No safety depends on either of them: a declaration does what the end of a lease does, and a lease
// may end at any time (rule 3 of docs/guarantees.md).
package liveness
