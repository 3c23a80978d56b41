package replication

import "slices"

// fetcherKind says what a fetcher copies. Partitions of different kinds never share a fetcher.
type fetcherKind uint8

const (
	// inSyncFetcher copies members of the ISR.
	inSyncFetcher fetcherKind = iota
	// backlogFetcher copies replicas outside the ISR. In a shared fetcher, each write with acks=all would wait for whole responses
	// of their backlog.
	backlogFetcher
	// bucketFetcher copies members of the ISR, and asks their leader for the bucket; see through_bucket.go.
	bucketFetcher
	// linkFetcher copies mirror topics from a broker of another cluster.
	linkFetcher
)

// kindSettings are the differences between the kinds of fetchers.
type kindSettings struct {
	// firstNumber is added to the fetcher's number in its client id and its log lines, so that operators can tell the kinds apart.
	firstNumber int32
	// single allows only one fetcher for a leader, whatever num.replica.fetchers and the load are.
	single bool
	// fetchBytes replaces the configured size limits of a partition and of a response, unless it is 0.
	fetchBytes int32
	// givesWay lets requests run between the appends of a large response, because no producer waits for the fetcher.
	givesWay bool
	// joinsLongPolls adds partitions to the session during a long poll; see joining.go.
	joinsLongPolls bool
}

var fetcherKinds = [...]kindSettings{
	inSyncFetcher:  {joinsLongPolls: true},
	backlogFetcher: {firstNumber: 1000, givesWay: true, joinsLongPolls: true},
	// Each further fetcher would add to the uploads.
	bucketFetcher: {firstNumber: 2000, single: true, fetchBytes: 32 << 20, joinsLongPolls: true},
	// Kafka does not end a long poll for the session's next request.
	linkFetcher: {givesWay: true},
}

func (k fetcherKind) settings() kindSettings { return fetcherKinds[k] }

// kindFor returns the kind of fetcher that a partition needs now.
func (fs *fetchers) kindFor(p *Partition, wantsBucket bool) fetcherKind {
	switch {
	case fs.source != nil:
		return linkFetcher
	case p.outsideISR():
		return backlogFetcher
	case wantsBucket:
		return bucketFetcher
	}
	return inSyncFetcher
}

// outsideISR reports whether the metadata lacks this replica in the ISR.
func (p *Partition) outsideISR() bool {
	p.role.RLock()
	defer p.role.RUnlock()
	return !slices.Contains(p.state.isr, p.env.nodeID)
}
