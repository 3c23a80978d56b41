package group

import "github.com/gregor-broker/gregor/coordinator/runtime"

// Connection is a client's connection to this broker. The shards only read its fields.
type Connection struct {
	// NeedsConfiguredInterval is set for a client that uses a consumer group's heartbeat interval as the timeout of its
	// heartbeats, as librdkafka does. With a shorter interval, such a client loses responses on a slow network.
	NeedsConfiguredInterval bool
}

// Over handles a request that has arrived over a connection. conn may be nil.
func (s *Shard) Over(conn *Connection, handle func() runtime.Result) runtime.Result {
	s.conn = conn
	defer func() { s.conn = nil }()
	return handle()
}
