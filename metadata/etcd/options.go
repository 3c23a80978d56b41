package etcd

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
)

// ServerOptions says where and how a server in this process runs.
type ServerOptions struct {
	// Dir is the server's own directory. It is created if missing, and
	// locked while the server runs.
	Dir string
	// Name tells the members of a cluster apart (default "gregor").
	Name string
	// Members maps the names of the cluster's initial members, including this member,
	// to their host and port; it is empty for a server that no other process
	// connects to. Once Dir has data, the members are those that the cluster agreed on,
	// and Members and Contacts only say where to look for them.
	Members map[string]string
	// AutoJoin lets a server with an empty Dir join an existing cluster that does
	// not know the server. Contacts are members of that cluster that may be
	// contacted in addition to Members. Without AutoJoin the server waits until
	// it is added to the cluster. With AutoJoin, the server also replaces a member of
	// its name that has stopped responding.
	AutoJoin bool
	// FormWithAll forms a new cluster only when all Members respond, not just a majority.
	FormWithAll bool
	// Standalone forms a new cluster of this server alone, unless one of the others knows a cluster.
	Standalone bool
	Contacts   []string
	// Former says that this node was part of a cluster before. With an empty Dir the node
	// is never an initial member, whichever members respond, because the writes that it
	// acknowledged would be forgotten. The node may only join again.
	Former bool
	// CheckCluster is called with the Kafka cluster id of a quorum before the server joins the quorum. An error ends the start.
	// CheckCluster may be nil.
	CheckCluster func(id string) error
	// CheckMetadata is like CheckCluster, and is called with all of the quorum's metadata.
	CheckMetadata func(kvs []metadata.KV) error
	// Claim locks Dir for this process, and may create Dir. Claim is called once it is
	// clear that the server may use Dir. Nil means that no other process knows Dir.
	Claim func() error
	// Join says that the cluster is there and has made this server a member:
	// Members are then those that it has now. Open finds out by itself.
	Join bool
	// PeerListener receives what other members say, ClientListener etcd's
	// clients (HTTP/1 and HTTP/2 in clear). Both are closed with the server,
	// and where it does not start. Nil listens nowhere.
	PeerListener, ClientListener net.Listener
	// Dial reaches the listeners of other members; a net.Dialer's DialContext
	// unless set.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Secured says that other members reach this one only through their Dial, which speaks
	// TLS or logs in.
	Secured bool
	// ClearToo says that other members may not be secured yet.
	ClearToo bool
	// Began is called when the server runs, before it has a majority. members returns the addresses
	// of the other members that it knows by then, also of those that joined later. Began may be nil.
	Began func(members func() []string)
	// Credentials is called before Began, with the SCRAM credentials in this member's own database. They may be
	// outdated. Credentials may be nil.
	Credentials func([]metadata.KV)
	// ACLs is like Credentials, for the ACLs and the registered controllers. An error ends the start before the database is served.
	ACLs func([]metadata.KV) error
	// Tick and Election time raft (defaults: 50ms and 300ms).
	Tick, Election time.Duration
	// Prefix is put before every key (default: the store's).
	Prefix string
	// WALSegmentBytes is the size of a segment of the write-ahead log
	// (default 4 MiB). It holds for the process: the first server decides.
	WALSegmentBytes int64
	// QuotaBytes bounds the database (default: etcd's, 2 GiB).
	QuotaBytes int64
	// ReserveBytes lets the database grow beyond QuotaBytes. Space reports it as full by then, and the store's user
	// should write only what keeps the cluster available.
	ReserveBytes int64
	// KeepRevisions is the history kept for watches (default 5000).
	KeepRevisions int64
	// SnapshotCount is the number of transactions between two snapshots
	// (default 2000).
	SnapshotCount uint64
	Log           zerolog.Logger
}

// Options says how to work with etcd.
type Options struct {
	// Prefix is put before every key.
	Prefix string
	// Limits are the servers' limits of a transaction; zero stands for what
	// etcd has by default.
	Limits metadata.Limits
	Log    zerolog.Logger
}

// DialOptions says how to reach etcd servers.
type DialOptions struct {
	Options
	Endpoints          []string
	TLS                *tls.Config
	Username, Password string
	// RenewTLS takes the place of TLS for each new connection; may be nil.
	RenewTLS func() *tls.Config
	// Dial connects to a server; gRPC's own way unless set.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// FollowMembers adds the voters of the cluster to Endpoints as they change. Their peer addresses must serve clients too.
	FollowMembers bool
	// DialTimeout bounds the wait for the first response (default 10s).
	DialTimeout time.Duration
	// KeepRevisions is the history that the servers are to keep; 0 leaves that to them.
	KeepRevisions int64
}

// Member is one server of the quorum.
type Member struct {
	// Name is empty for one that never started.
	Name string
	// Address is its host and port.
	Address string
	// Learner members have no vote yet.
	Learner bool
	// Revision is how far its copy of the metadata has come, -1 where it did
	// not say.
	Revision int64
	// Bytes is the size of its database, and Problems are its alarms and errors.
	Bytes    int64
	Problems string
}
