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
// Heartbeats go out every 100 ms, or every 250 ms in a cluster of more than 100 brokers. They are requests between nodes like
// any other, and touch neither a disk nor etcd. When a node has been silent for half of its limit, two second observers try to
// reach it. At the limit the node is declared failed if a second observer missed it too and none reached it. Ten responses in a
// row end the declaration.
//
// After a pause, a node's limit is twice that pause for ten minutes, up to the session timeout. A restart, or a silence that
// outlasts the session, does not raise the limit. Each node reports the pauses of its own process, so that a new controller
// knows them, and an observer does not count the time in which it was paused itself.
//
// No safety depends on either of them: a declaration does what the end of a lease does, and a lease
// may end at any time (rule 3 of docs/guarantees.md).
package liveness
