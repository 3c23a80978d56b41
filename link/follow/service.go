package follow

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/link/forward"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
	"github.com/gregor-broker/gregor/replication"
)

// Cluster is this cluster's metadata; see package controller.
type Cluster interface {
	Image() *metadata.Image
	Await(ctx context.Context, done func(*metadata.Image) bool) error
	// CatchUp waits until Image has all that was decided so far.
	CatchUp(ctx context.Context) error
	AddLink(ctx context.Context, l metadata.Link) (metadata.Outcome, error)
	ChangeLink(ctx context.Context, next metadata.Link, cutoverOffsets []metadata.Cut) (metadata.Outcome, error)
	RemoveLink(ctx context.Context, id string, state metadata.LinkState) (metadata.Outcome, error)
	SyncShadows(ctx context.Context, link string, topics []metadata.SourceTopic) ([]metadata.TopicResult, error)
	RaiseEpochs(ctx context.Context, raises []metadata.EpochRaise) error
	SyncAccess(ctx context.Context, link string, source metadata.SourceAccess) (metadata.Outcome, error)
}

// Options is what a Service works with. All are required, unless they say what nil means.
type Options struct {
	NodeID       int32
	Config       *config.Values
	Cluster      Cluster
	Partitions   *replication.Manager
	Coordinators Coordinators
	// Adopt gives groups their positions in the topics of a link with metadata.GroupsNone.
	Adopt func(context.Context, []logstate.Position) error
	// CompareOffsets returns the positions whose groups read from positions of their own, and those that would replace an offset.
	CompareOffsets func(context.Context, []logstate.Position) (inUse, replaced []logstate.Position, err error)
	// Ask sends a request to another broker's Service and returns the response.
	Ask func(ctx context.Context, broker int32, q Question) (Answer, error)
	// Dial connects to a source without TLS and SASL.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Authorizes says that this cluster enforces ACLs.
	Authorizes bool
	// GroupsClaims has sasl.oauthbearer.groups.claim.name, which may be "", for each listener with OAUTHBEARER.
	GroupsClaims []string
	// Authenticates reports whether all client listeners require authentication. Nil stands for false.
	Authenticates func() bool
	// LocalGroup asks this cluster's coordinator for a group. If it is nil, groups cannot move before the cutover.
	LocalGroup func(ctx context.Context, name string) (LocalGroup, error)
	// SchemasTopic is compacted even if the source does not tell its settings.
	SchemasTopic string
	Now          func() time.Time
	Log          zerolog.Logger
}

// Service is one broker's part in following. Its methods may be called from any goroutine.
type Service struct {
	o Options
	// session is nil while there is no link.
	session atomic.Pointer[session]
	// writing lets one caller at a time write strays here. Link.StrayWriter does that among brokers.
	writing   sync.Mutex
	clients   sourceClients
	forwarded forward.Activity
}

// New returns a service that does nothing before Run.
func New(o Options) *Service {
	return &Service{o: o, clients: sourceClients{wake: make(chan struct{}, 1)}}
}

// Run follows the cluster's link, whenever it has one, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	// The open comparisons outlast the sessions of a link.
	var resumed *resumptions
	var lastLink string
	for s.o.Cluster.Await(ctx, func(img *metadata.Image) bool { return img.Link() != nil }) == nil && ctx.Err() == nil {
		if link := s.o.Cluster.Image().Link(); link != nil {
			same, cancel := service.While(ctx, s.o.Cluster, func(img *metadata.Image) bool { return sameSource(img.Link(), link) })
			if resumed == nil || lastLink != link.ID {
				resumed, lastLink = newResumptions(), link.ID
			}
			s.follow(same, link, resumed)
			cancel()
		}
	}
}

func sameSource(a, b *metadata.Link) bool {
	return a != nil && a.ID == b.ID && slices.Equal(a.Servers, b.Servers) && maps.Equal(a.Properties, b.Properties)
}

// session is what a broker has for one link, while its addresses and properties stay.
type session struct {
	*Service
	id      string
	follows func(topic string) bool
	source  *source.Source
	copier  *replication.Copier
	log     zerolog.Logger
	// reroute holds a token when the metadata of either cluster has changed, unknown when a
	// shadow has no leader in what is known of the source.
	reroute, unknown chan struct{}

	// led is what the copier saw last. findings are nil unless this broker is the link coordinator.
	led      atomic.Pointer[led]
	findings atomic.Pointer[Findings]
	resumed  *resumptions

	forwarder *forward.Forwarder
	drain     atomic.Pointer[drain]
	// comparedACLs is this broker's last comparison as the link coordinator, and knownACLs the newest that any coordinator has reported.
	comparedACLs, knownACLs atomic.Pointer[aclComparison]
	localACLsMu             sync.Mutex
	localACLs               *localACLs
}

func (s *Service) connect(link *metadata.Link) (*source.Source, error) {
	return source.New(source.Options{
		Servers: link.Servers, Properties: link.Properties, Cluster: link.Cluster,
		ClientID: fmt.Sprintf("gregor-follow-%d", s.o.NodeID), Dial: s.o.Dial, Log: s.o.Log,
		TokenEndpoints: s.o.Config.List("follow.token.endpoint.urls"),
	})
}

const unusableLink = "this broker cannot use the link, and copies nothing; change it with `gregor follow update`"

// unreachable returns a source to which every connection fails. A link that has come from a restore point lacks its password, and
// needs a session all the same: if the source is lost too, only `gregor follow switch --now` can end the link and keep its topics.
func unreachable(link *metadata.Link, cause error) (*source.Source, error) {
	return source.New(source.Options{Servers: link.Servers, Cluster: link.Cluster, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, fmt.Errorf("%w; give the link's client properties again with `gregor follow update`", cause)
	}})
}

// follow runs a session until ctx ends.
func (s *Service) follow(ctx context.Context, link *metadata.Link, resumed *resumptions) {
	n := &session{Service: s, id: link.ID, log: s.o.Log.With().Str("link", link.Name).Logger(), reroute: make(chan struct{}, 1), unknown: make(chan struct{}, 1)}
	n.resumed = resumed
	var err error
	if n.follows, err = link.Matcher(); err == nil {
		if n.source, err = s.connect(link); err != nil {
			n.log.Error().Err(err).Msg(unusableLink)
			n.source, err = unreachable(link, err)
		}
	}
	if err != nil {
		n.log.Error().Err(err).Msg(unusableLink)
		<-ctx.Done()
		return
	}
	defer n.source.Close()
	n.copier = s.o.Partitions.NewCopier(n.connectLeader)
	defer n.copier.Close()
	n.forwarder = n.newForwarder()
	n.led.Store(&led{})
	s.session.Store(n)
	defer s.session.Store(nil)
	var running sync.WaitGroup
	for _, loop := range []func(context.Context){n.watchImage, n.watchSource, n.copy, n.compareResumptions, n.runLinkCoordinator, n.announceClients, n.watchACLs, n.closeForwarder} {
		running.Go(func() { loop(ctx) })
	}
	running.Wait()
}

// link returns the session's link in the newest image, nil once that has another one or none.
func (n *session) link() (*metadata.Image, *metadata.Link) {
	img := n.o.Cluster.Image()
	if l := img.Link(); l != nil && l.ID == n.id {
		return img, l
	}
	return img, nil
}

// ledPartition fails unless this broker leads the partition.
func (s *Service) ledPartition(id metadata.PartitionID) (*replication.Partition, replication.Led, error) {
	p, err := s.o.Partitions.PartitionByID(id.Topic, id.Partition)
	if err != nil {
		return nil, replication.Led{}, err
	}
	led, leads := p.Led()
	if !leads {
		return nil, led, kerr.NotLeaderForPartition
	}
	return p, led, nil
}

// eachMirror yields the partitions that are copied, with their topics.
func eachMirror(img *metadata.Image) func(yield func(*metadata.Topic, metadata.PartitionID) bool) {
	return func(yield func(*metadata.Topic, metadata.PartitionID) bool) {
		for _, t := range img.Topics() {
			for n := int32(0); img.IsShadow(t) && n < t.Followed(); n++ {
				if !yield(t, metadata.PartitionID{Topic: t.ID, Partition: n}) {
					return
				}
			}
		}
	}
}

// partitionIn finds a partition in what is known of the source. view may be nil.
func partitionIn(view *source.View, id metadata.PartitionID) (source.Partition, bool) {
	if view == nil {
		return source.Partition{}, false
	}
	if t := view.ByID[id.Topic]; t != nil && int(id.Partition) < len(t.Partitions) {
		return t.Partitions[id.Partition], true
	}
	return source.Partition{}, false
}

// rejection is an error for the caller. Its text is meant for people, and does not name an error code.
type rejection struct {
	code error
	text string
}

func (r *rejection) Error() string { return r.text }
func (r *rejection) Unwrap() error { return r.code }

func reject(code error, format string, args ...any) error {
	return &rejection{code, fmt.Sprintf(format, args...)}
}

// decided makes one error of the controller's answer.
func decided(o metadata.Outcome, err error) error {
	switch {
	case err != nil:
		return fmt.Errorf("the controller has not responded: %w", err)
	case o.Err != nil:
		return &rejection{o.Err, o.Message}
	}
	return nil
}

func token(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
