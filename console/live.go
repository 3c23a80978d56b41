package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/broker/failures"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// The live list: what is written to all topics, and the errors that clients are answered, in
// one order of time. The page has the newest of both; a script adds what comes (tail).

// Failure is an error that a broker returned to a client.
type Failure struct {
	failures.Failure
	Broker int32
}

// liveRow is a record or a failure.
type liveRow struct {
	Time    time.Time
	Record  *messageRow
	Failure *Failure
}

type liveBody struct {
	Topic, Query string
	OnlyErrors   bool
	Rows         []liveRow
	Events       string
}

// liveForm is what a viewer wants to see.
type liveForm struct {
	topic      string
	wanted     match
	onlyErrors bool
}

func (v *visit) liveForm() liveForm {
	f := liveForm{topic: strings.TrimSpace(v.FormValue("topic")), onlyErrors: v.FormValue("errors") != ""}
	f.wanted, _ = newMatch(inValue, v.FormValue("q")) // fails for other kinds only
	return f
}

// shows says whether a topic is in the list. Internal ones have to be asked for by name.
func (f *liveForm) shows(v *visit, t *metadata.Topic) bool {
	return !f.onlyErrors && contains(t.Name, f.topic) && (!t.Internal || f.topic != "") && v.reads(t.Name)
}

// reads keeps topics out of the list that the viewer may not read: one of them would have a whole fetch refused.
func (v *visit) reads(topic string) bool {
	return (v.sees == nil || v.sees(topic)) && (v.site.o.Reads == nil || v.site.o.Reads(v.who, topic))
}

func showLive(v *visit) (*view, error) {
	f := v.liveForm()
	b := &liveBody{Topic: f.topic, Query: v.FormValue("q"), OnlyErrors: f.onlyErrors}
	b.Events = "/ui/live/events?" + v.URL.RawQuery
	free, err := v.site.search(v.Context())
	if err != nil {
		return nil, err
	}
	defer free()
	rows, err := v.newest(&f)
	if err != nil {
		return nil, err
	}
	for _, id := range v.active() {
		failures, err := v.cluster().Failures(v.Context(), v.who, id, 0)
		if err != nil {
			v.notice("Errors of broker %d are missing: %s", id, reason(err))
		}
		for i := range failures {
			if one := &failures[i]; f.failure(one) {
				rows = append(rows, liveRow{Time: one.Time, Failure: one})
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b liveRow) int { return b.Time.Compare(a.Time) })
	b.Rows = rows[:min(len(rows), 2*messagesShown)]
	return &view{template: "live", Title: "Live", Section: "live", Body: b}, nil
}

// failure says whether a failure is in the list.
func (f *liveForm) failure(one *Failure) bool {
	return f.topic == "" || slices.ContainsFunc(one.About, func(name string) bool { return contains(name, f.topic) })
}

// latest is the special time of the record with the greatest timestamp.
const latest = -3

// mostFollowed is how many partitions a live list may have.
const mostFollowed = 50_000

// newest finds the newest records of all topics: it reads those partitions only that have
// them.
func (v *visit) newest(f *liveForm) ([]liveRow, error) {
	times := map[partition]int64{}
	for _, t := range v.img.Topics() {
		if f.shows(v, t) {
			for _, p := range partitionsOf(t) {
				times[p] = latest
			}
		}
	}
	if len(times) > mostFollowed {
		return nil, &failure{http.StatusBadRequest, fmt.Sprintf("There are %s partitions, and %s can be followed. Name a part of the topics' names.", number(len(times)), number(mostFollowed))}
	}
	written := v.timesOf(times)
	young := slices.SortedFunc(maps.Keys(written), func(a, b partition) int { return cmp.Compare(written[b], written[a]) })
	young = young[:min(len(young), messagesShown)]
	s := &scan{v: v, back: true, until: v.site.o.Now().Add(searchTime), mostBytes: searchBytes}
	spans := v.spans(young)
	for _, p := range young {
		s.streams = append(s.streams, &stream{partition: p, start: spans[p].Start, end: spans[p].Due(), next: spans[p].Due(), window: firstWindow})
	}
	var rows []liveRow
	for len(rows) < messagesShown && len(s.streams) > 0 {
		r, _, err := s.next()
		if err != nil || r == nil {
			return rows, err
		}
		v.decode(r)
		if r.Marker == "" && (f.wanted == nil || f.wanted(r)) {
			row := v.messageRow(r, previewBytes)
			rows = append(rows, liveRow{Time: r.Time, Record: &row})
		}
	}
	return rows, nil
}

// tail follows partitions from where they ended when it began. One goroutine for each broker
// keeps a fetch session, so that a poll costs what was written and not what there is.
type tail struct {
	v    *visit
	form liveForm
	out  chan liveRow

	mu sync.Mutex
	// at are the next offsets. Partitions that are not in it came later, and are read from
	// their beginning.
	at      map[partition]int64
	skipped int64
}

const (
	pollTime = time.Second
	// mostBehind is how many records a viewer may be behind; then some are skipped.
	mostBehind, keepBehind = 2000, 100
	livePartitionBytes     = 128 << 10
	liveBytes              = 1 << 20
	// liveUnpacked bounds a batch of the live list; a larger one is passed over.
	liveUnpacked = 4 << 20
)

// session is a fetch session with one broker.
type session struct {
	id, epoch int32
	img       *metadata.Image
	has       map[partition]bool
	// moved are the partitions whose next offsets the broker does not know yet.
	moved map[partition]bool
}

// follow reads what one broker leads until the viewer is gone.
func (t *tail) follow(broker int32) {
	s := session{}
	for t.v.Context().Err() == nil {
		img := t.v.cluster().Image()
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.MaxWaitMillis, req.MinBytes, req.MaxBytes = fetchVersion, int32(pollTime.Milliseconds()), 1, liveBytes
		if img != s.img {
			if has := t.led(img, broker); s.has == nil || !maps.Equal(has, s.has) {
				s = session{has: has, moved: has}
			}
			s.img = img
		}
		if len(s.has) == 0 {
			t.pause()
			continue
		}
		req.SessionID, req.SessionEpoch = s.id, s.epoch
		t.name(req, s.moved)
		resp, err := ask[*kmsg.FetchResponse](t.v, broker, req)
		if err != nil || resp.ErrorCode != 0 {
			s = session{} // begins anew
			t.pause()
			continue
		}
		s.id = resp.SessionID
		var failed bool
		if s.moved, failed = t.take(resp); failed {
			s = session{}
			t.pause()
		} else if s.epoch++; s.id == 0 { // the broker keeps no session for us
			s.epoch, s.moved = 0, s.has
		}
	}
}

func (t *tail) pause() { _ = backoff.Sleep(t.v.Context(), pollTime) }

// led are the partitions of the list that a broker leads.
func (t *tail) led(img *metadata.Image, broker int32) map[partition]bool {
	has := map[partition]bool{}
	for _, topic := range img.Topics() {
		if !t.form.shows(t.v, topic) {
			continue
		}
		for id, p := range topic.Partitions {
			if p.Leader == broker {
				has[partition{topic.Name, int32(id)}] = true
			}
		}
	}
	return has
}

// name adds partitions to a request, with their next offsets.
func (t *tail) name(req *kmsg.FetchRequest, partitions map[partition]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	topics := map[string]int{}
	for p := range partitions {
		i, ok := topics[p.Topic]
		if !ok {
			one := kmsg.NewFetchRequestTopic()
			one.Topic = p.Topic
			i = len(req.Topics)
			req.Topics, topics[p.Topic] = append(req.Topics, one), i
		}
		one := kmsg.NewFetchRequestTopicPartition()
		one.Partition, one.FetchOffset, one.PartitionMaxBytes = p.ID, t.at[p], livePartitionBytes
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, one)
	}
}

// take hands on what an answer has. moved are the partitions that it is about; failed says
// that one of them is no longer led there, or is gone.
func (t *tail) take(resp *kmsg.FetchResponse) (moved map[partition]bool, failed bool) {
	moved = map[partition]bool{}
	var rows []liveRow
	for _, topic := range resp.Topics {
		if !t.v.reads(topic.Topic) {
			continue // The right has gone. A session has topics that the request did not name, and so were not checked.
		}
		for _, p := range topic.Partitions {
			tp := partition{topic.Topic, p.Partition}
			if p.ErrorCode != 0 {
				failed = true
				t.forget(tp)
				continue
			}
			t.mu.Lock()
			next := t.at[tp]
			t.mu.Unlock()
			found, after := t.read(tp, p.RecordBatches, next)
			skip := p.HighWatermark - after
			if skip > mostBehind {
				skip -= keepBehind
				after += skip
			} else {
				skip = 0
			}
			for i := range found {
				r := &found[i]
				t.v.decode(r)
				if r.Marker == "" && (t.form.wanted == nil || t.form.wanted(r)) {
					row := t.v.messageRow(r, previewBytes)
					rows = append(rows, liveRow{Time: r.Time, Record: &row})
				}
			}
			t.mu.Lock()
			t.at[tp], t.skipped = after, t.skipped+skip
			t.mu.Unlock()
			moved[tp] = true
		}
	}
	slices.SortStableFunc(rows, func(a, b liveRow) int { return a.Time.Compare(b.Time) })
	for _, row := range rows {
		t.send(row)
	}
	return moved, failed
}

// read unpacks batches. What cannot be read is passed over: the topic's own page says why.
func (t *tail) read(of partition, batches []byte, next int64) (found []record, after int64) {
	for len(batches) > 0 {
		batch, rest, err := protocol.NextBatch(batches)
		if err != nil {
			break
		}
		batches = rest
		found, _, _ = unpack(found, of, batch, next, math.MaxInt64, liveUnpacked)
		next = max(next, batch.LastOffset()+1)
	}
	return found, next
}

// forget has a partition begin at its end again: its offsets may be others now.
func (t *tail) forget(p partition) {
	if end, ok := t.v.offsetsAt(map[partition]int64{p: requests.Latest})[p]; ok {
		t.mu.Lock()
		t.at[p] = min(t.at[p], end)
		t.mu.Unlock()
	}
}

// send hands a row on, or counts it where the viewer is too slow.
func (t *tail) send(row liveRow) {
	select {
	case t.out <- row:
	default:
		t.mu.Lock()
		t.skipped++
		t.mu.Unlock()
	}
}

// failures hands on the errors that a broker answers from now on.
func (t *tail) failures(broker int32) {
	last := int64(-1)
	for t.v.Context().Err() == nil {
		found, err := t.v.cluster().Failures(t.v.Context(), t.v.who, broker, max(last, 0))
		for i := range found {
			if last >= 0 && t.form.failure(&found[i]) {
				t.send(liveRow{Time: found[i].Time, Failure: &found[i]})
			}
		}
		if len(found) > 0 {
			last = found[len(found)-1].Seq
		} else if err == nil {
			last = max(last, 0)
		}
		t.pause()
	}
}

// mostViewers is how many may follow at a time.
const mostViewers = 16

// serveEvents sends what comes as server-sent events, each with lines of the table.
func (s *Site) serveEvents(w http.ResponseWriter, r *http.Request) {
	who, err := s.admit(r)
	if err != nil {
		http.Error(w, reason(err), http.StatusForbidden)
		return
	}
	select {
	case s.viewers <- struct{}{}:
		defer func() { <-s.viewers }()
	default:
		http.Error(w, "too many pages are open", http.StatusServiceUnavailable)
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.stopping, cancel)()
	v := &visit{Request: r.WithContext(ctx), site: s, img: s.o.Cluster.Image(), defaults: s.o.TopicConfig(nil), who: who, sees: s.o.Cluster.Seen(who)}
	t := &tail{v: v, form: v.liveForm(), out: make(chan liveRow, 2*messagesShown), at: map[partition]int64{}}
	for _, topic := range v.img.Topics() {
		if t.form.shows(v, topic) {
			for _, p := range partitionsOf(topic) {
				t.at[p] = requests.Latest
			}
		}
	}
	if len(t.at) > mostFollowed {
		http.Error(w, "there are too many partitions; name a part of the topics' names", http.StatusBadRequest)
		return
	}
	t.at = v.dueOffsets(t.at)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel() // before the wait
	for _, id := range v.active() {
		wg.Go(func() { t.follow(id) })
		wg.Go(func() { t.failures(id) })
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold events back until its buffer is full
	t.write(w)
}

// heartbeat keeps what lies between from taking the connection for dead, and finds out that
// the viewer has gone.
const heartbeat = 15 * time.Second

func (t *tail) write(w http.ResponseWriter) {
	flush := http.NewResponseController(w)
	send := func(event string, data any) bool {
		// The stream outlasts logins and passwords.
		if who, err := t.v.site.admit(t.v.Request); err != nil || who != t.v.who {
			return false
		}
		text, err := json.Marshal(data) // in which a line end is no line end
		if err == nil {
			_, err = fmt.Fprintf(w, "event: %s\ndata: %s\n\n", event, text)
		}
		return err == nil && flush.Flush() == nil
	}
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	for ok := send("begin", ""); ok; {
		var rows []liveRow
		select {
		case <-t.v.Context().Done():
			return
		case <-beat.C:
			ok = send("beat", "")
			continue
		case row := <-t.out:
			rows = append(rows, row)
		}
		for more := true; more && len(rows) < messagesShown; {
			select {
			case row := <-t.out:
				rows = append(rows, row)
			default:
				more = false
			}
		}
		slices.Reverse(rows)
		var lines bytes.Buffer
		if err := templates()["live"].ExecuteTemplate(&lines, "liverows", rows); err != nil {
			return
		}
		t.mu.Lock()
		skipped := t.skipped
		t.skipped = 0
		t.mu.Unlock()
		ok = send("rows", map[string]any{"html": prefixLinks(t.v.Request, lines.String()), "skipped": skipped})
	}
}
