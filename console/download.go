package console

import (
	"context"
	"encoding/json"
	"math"
	"net/http"
	"time"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/schema/decode"
)

// downloadTime is how long a download may hold one of the places for searches.
const downloadTime = time.Minute

// download is all that a search finds, as one JSON object a line.
type download struct {
	scan   *scan
	wanted match
}

func (s *Site) serveDownload(w http.ResponseWriter, r *http.Request) {
	s.serveWithin(downloadTime+2*brokerTimeout, func(v *visit) (*view, error) {
		waiting, cancel := context.WithTimeout(v.Context(), brokerTimeout)
		defer cancel()
		free, err := s.search(waiting)
		if err != nil {
			return nil, err
		}
		defer free()
		d, err := v.download()
		if err != nil {
			return nil, err
		}
		return &view{sent: true}, d.send(w)
	})(w, r)
}

func (v *visit) download() (*download, error) {
	t, err := v.topic(v.PathValue("topic"))
	if err != nil {
		return nil, err
	}
	form := v.searchForm()
	wanted, err := newMatch(form.In, form.Query)
	if err != nil {
		return nil, &failure{http.StatusBadRequest, "The search was not understood: " + err.Error() + "."}
	}
	s, err := v.scanOldestFirst(t, form)
	if err != nil {
		return nil, err
	}
	s.until, s.mostBytes, s.marksAborted = v.site.o.Now().Add(downloadTime), math.MaxInt64, true
	return &download{s, wanted}, nil
}

// scanOldestFirst reads forwards what a page would show, because an import would otherwise end with the oldest value of each key.
func (v *visit) scanOldestFirst(t *metadata.Topic, form searchForm) (*scan, error) {
	if form.Order == oldestFirst {
		return v.scan(t, form)
	}
	last := form.From // where a page with the newest record first begins
	form.Order, form.From = oldestFirst, ""
	s, err := v.scan(t, form)
	if err != nil {
		return nil, err
	}
	var read []partition
	for _, stream := range s.streams {
		read = append(read, stream.partition)
	}
	ends, err := v.begin(read, last, true)
	for _, stream := range s.streams {
		if end, ok := ends[stream.partition]; ok {
			stream.end = min(stream.end, end)
		}
	}
	return s, err
}

// send returns an error only as long as it has sent nothing. Later, the last line says what is missing.
func (d *download) send(w http.ResponseWriter) error {
	v := d.scan.v
	r, more, err := d.scan.next()
	if r == nil && err == nil {
		err = d.scan.streamError()
	}
	if err != nil {
		return err
	}
	deadline, _ := v.Context().Deadline()
	_ = http.NewResponseController(w).SetWriteDeadline(deadline) // not every writer has one
	attach(w, v.PathValue("topic")+".jsonl")
	var line []byte
	for connected := true; r != nil && connected; r, more, err = d.scan.next() {
		if v.decode(r); r.Marker == "" && (d.wanted == nil || d.wanted(r)) {
			line = recordjson.Append(line[:0], exported(r))
			_, failed := w.Write(line)
			connected = failed == nil
		}
		if err != nil {
			v.notice("%s.", err)
			break
		}
	}
	if more || len(v.notices) > 0 || d.scan.streamError() != nil {
		out := json.NewEncoder(w)
		out.SetEscapeHTML(false)
		next := pathPrefix(v.Request) + v.with("c", d.scan.cursor())
		_ = out.Encode(map[string]any{"incomplete": true, "notices": v.notices, "next": next}) // the viewer may be gone
	}
	return nil
}

func exported(r *record) *recordjson.Record {
	headers := []recordjson.Header{}
	for _, h := range r.Headers {
		headers = append(headers, recordjson.Header{Key: string(h.Key), Value: h.Value, Binary: !readable(h.Value)})
	}
	return &recordjson.Record{
		Topic: r.Topic, Partition: r.ID, Offset: r.Offset, Time: r.Time, Headers: headers, Transaction: r.transaction,
		Key: r.decodedKey.exported(r.Key), Value: r.decodedValue.exported(r.Value),
	}
}

func (d decoded) exported(data []byte) recordjson.Data {
	out := recordjson.Data{Bytes: data, Binary: !readable(data), Schema: d.schema, Type: d.typeName()}
	if d.json != nil {
		out.Decoded, _ = decode.ReversibleJSON(d.by, d.payload) // if the names make it too large, the bytes remain
	}
	return out
}
