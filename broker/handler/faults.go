package handler

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/broker/fetching"
	"github.com/gregor-broker/gregor/storage"
)

// Faults that a test asks for stand before the handlers and their gates. Without any
// rules a request costs one look at a nil pointer.

// Errors by which a connection ends because a rule wants it.
var (
	errAskedToClose = errors.New("a fault rule closes the connection")
	// ErrSilent tells the server to continue reading and to send no more responses.
	ErrSilent = errors.New("a fault rule answers nothing on the connection any more")
)

// faulty serves a request as the rules want.
func (a *API) faulty(b *Broker, r *Request) (kmsg.Response, error) {
	asked := faults.Request{Key: a.Key, ClientID: r.Header.ClientID, Body: r.Body}
	rules := b.Faults.For(asked)
	if len(rules) == 0 || b.FromNode(r.Conn, r.Header.ClientID) {
		return a.guarded(b, r)
	}
	r.leavePipeline() // the rules act on the complete response
	f := faulted{b: b, r: r, key: kmsg.Key(a.Key)}
	for _, rule := range rules {
		if f.bySession(rule) {
			r.fetch.faults = append(r.fetch.faults, fetchFault{rule: rule})
			continue // the session knows what is fetched
		}
		if err := f.before(rule); err != nil {
			return nil, err
		}
		if f.nothingLeft {
			break
		}
	}
	r.fetch.faults = slices.DeleteFunc(r.fetch.faults, func(fault fetchFault) bool { return f.excludes(fault.rule) })
	var resp kmsg.Response
	var err error
	if !f.nothingLeft {
		if resp, err = a.guarded(b, r); err != nil {
			return nil, err
		}
	}
	for _, hit := range r.fetch.faults {
		if hit.taken {
			f.wait(hit.rule, hit.rule.Delay)
			f.later = append(f.later, laterFault{rule: hit.rule, spoils: hit.rule.Late && f.key == kmsg.ShareFetch})
		}
	}
	return f.after(resp)
}

// faulted is a request that rules match.
type faulted struct {
	b   *Broker
	r   *Request
	key kmsg.Key
	// response is the response for the parts that were removed from the request.
	response    kmsg.Response
	nothingLeft bool
	// later are the rules whose effect comes after the request was served.
	later []laterFault
	// taken are the rules that have hit the request.
	taken []*faults.Rule
}

// laterFault is a rule that acts on the response. spoils says that its error is not in the response yet.
type laterFault struct {
	rule   *faults.Rule
	spoils bool
}

// bySession reports whether a rule is about partitions of a session, which the request need not name.
func (f *faulted) bySession(rule *faults.Rule) bool {
	fetches := f.key == kmsg.Fetch || f.key == kmsg.ShareFetch
	return fetches && (rule.Topic != "" || rule.Code() != 0) && !f.failsSession(rule)
}

// failsSession reports whether a rule's error is for a whole request of a session. A rule with a topic fails only partitions.
func (f *faulted) failsSession(rule *faults.Rule) bool {
	return rule.Topic == "" && faults.FailsSession(f.key, rule.Code())
}

// code is a rule's error as the client's version has it.
func (f *faulted) code(rule *faults.Rule) int16 {
	return codeForVersion(f.key, f.r.Header.Version, rule.Code())
}

// excludes reports whether a rule has to wait for another request to be noticed.
func (f *faulted) excludes(rule *faults.Rule) bool {
	return slices.ContainsFunc(f.taken, rule.Excludes)
}

// topics are those of a rule, as requests name them.
func (f *faulted) topics(rule *faults.Rule) faults.Topics {
	img := f.b.Cluster.Image()
	return faults.Topics{Meets: rule.MeetsPartition, Name: func(id [16]byte) string {
		if t := img.TopicByID(id); t != nil {
			return t.Name
		}
		return ""
	}}
}

// before has a rule act on a request that was not served yet.
func (f *faulted) before(rule *faults.Rule) error {
	topics, parts := f.topics(rule), rule.Topic != ""
	if parts && !topics.Named(f.r.Body) {
		return nil
	}
	if _, told := faults.Answer(f.r.Body, rule.Code(), parts); rule.Code() != 0 && !told {
		return nil
	}
	if f.excludes(rule) || !f.b.Faults.Take(rule) {
		return nil
	}
	f.taken = append(f.taken, rule)
	f.wait(rule, rule.Delay)
	// These requests have their topics within groups, where they cannot be taken out. They only read, so they can be served first.
	nested := f.key == kmsg.OffsetFetch && f.r.Header.Version >= 8 || f.key == kmsg.DescribeShareGroupOffsets
	late := rule.Late || nested && parts && rule.Code() != 0
	if late || rule.BytesPerSecond > 0 {
		f.later = append(f.later, laterFault{rule: rule, spoils: late})
	}
	switch {
	case late:
	case rule.Close:
		return errAskedToClose
	case rule.Silent:
		return ErrSilent
	case rule.Code() != 0:
		f.b.enact(f.r, rule.Code())
		hit, left := f.r.Body, false
		// A request whose partitions fail still takes its turn in the share session.
		takesTurn := f.key == kmsg.ShareAcknowledge && !f.failsSession(rule) && topics.Named(f.r.Body)
		if parts || takesTurn {
			hit, left = topics.Carve(f.r.Body)
		}
		left = left || takesTurn
		response, _ := faults.Answer(hit, f.code(rule), parts)
		if f.response != nil {
			faults.Merge(response, f.response)
		}
		f.response, f.nothingLeft = response, !left
	}
	return nil
}

// after makes the answer of one that was served, if any part of it was.
func (f *faulted) after(resp kmsg.Response) (kmsg.Response, error) {
	switch {
	case f.response != nil && f.wantsNone():
		return nil, errProduceFailed
	case f.response != nil && f.nothingLeft:
		resp = f.response
	case f.response != nil:
		faults.Merge(resp, f.response)
	}
	for _, fault := range f.later {
		rule := fault.rule
		if rule.BytesPerSecond > 0 && resp != nil {
			f.wait(rule, time.Duration(float64(sizeOf(resp))/float64(rule.BytesPerSecond)*float64(time.Second)))
		}
		switch {
		case rule.Close:
			return nil, errAskedToClose
		case rule.Silent:
			return nil, ErrSilent
		case fault.spoils && rule.Code() != 0 && resp != nil:
			f.b.enact(f.r, rule.Code())
			resp = f.spoil(resp, rule)
		}
	}
	if meta, ok := resp.(*kmsg.MetadataResponse); ok && len(meta.Brokers) == 0 { // clients discard a response without brokers
		(&metadataBuilder{view: f.b.view(f.r), r: f.r, resp: meta}).brokers(f.b)
	}
	return resp, nil
}

// spoil puts a rule's error into the response to a request that was served.
func (f *faulted) spoil(resp kmsg.Response, rule *faults.Rule) kmsg.Response {
	topics := f.topics(rule)
	if shared, ok := resp.(*shareFetchResponse); ok && !f.failsSession(rule) {
		for i := range shared.rows {
			if row := &shared.rows[i]; topics.Meets(topics.Name(row.id.Topic), row.id.Partition) {
				row.records.Release()
				row.err, row.records, row.got = kerr.ErrorForCode(rule.Code()), storage.Slice{}, nil
			}
		}
		return resp
	}
	if rule.Topic != "" {
		topics.Spoil(resp, f.code(rule))
		return resp
	}
	resp, _ = faults.Answer(f.r.Body, f.code(rule), false)
	return resp
}

// wantsNone says whether the client expects no answer: an error then closes the
// connection.
func (f *faulted) wantsNone() bool {
	req, ok := f.r.Body.(*kmsg.ProduceRequest)
	return ok && req.Acks == 0
}

// wait holds the request up, until the rule is removed or the broker stops.
func (f *faulted) wait(rule *faults.Rule, d time.Duration) {
	if d <= 0 {
		return
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-rule.Over():
	case <-f.r.Draining.Done():
	}
}

func sizeOf(resp kmsg.Response) int {
	if sized, ok := resp.(interface{ Bytes() int }); ok {
		return sized.Bytes()
	}
	return len(resp.AppendTo(nil))
}

// fetchFault is a rule that may hit partitions of a fetch. It counts the request once,
// however many they are.
type fetchFault struct {
	rule           *faults.Rule
	decided, taken bool
}

// Fault returns the error that a rule wants for a partition.
func (f *fetchCall) Fault(p fetching.Partition) error {
	if len(f.faults) == 0 {
		return nil
	}
	topic, _ := f.topicName(f.b.Cluster.Image(), p)
	return f.b.partitionFault(f.Request, topic, p.Index)
}

// partitionFault returns the error that a rule wants for a partition of a fetch or share session.
func (b *Broker) partitionFault(r *Request, topic string, partition int32) error {
	all := r.fetch.faults
	for i := range all {
		fault := &all[i]
		if !fault.rule.MeetsPartition(topic, partition) {
			continue
		}
		if !fault.decided {
			excluded := slices.ContainsFunc(all, func(other fetchFault) bool { return other.taken && other.rule.Excludes(fault.rule) })
			fault.decided, fault.taken = true, !excluded && b.Faults.Take(fault.rule)
		}
		acquires := kmsg.Key(r.Header.Key) == kmsg.ShareFetch
		switch rule := fault.rule; {
		case !fault.taken || acquires && rule.Late:
		case rule.Code() != 0:
			return kerr.ErrorForCode(rule.Code())
		case acquires && (rule.Close || rule.Silent):
			return kerr.NetworkException // nobody sees it, but no records are acquired
		}
	}
	return nil
}
