package short

import (
	"time"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/admin/records"
)

// A preview ends early enough for a pipe that never ends, and for records that are large.
const (
	previewTime    = time.Second
	previewRecords = 10_000
	previewBytes   = 32 << 20
)

// previewedInput has whole records, and can show the next ones before Next returns them.
type previewedInput struct {
	source *recordjson.Reader
	// ahead are the previewed records, after which the source may still be reading one into late.
	ahead []inputRecord
	late  chan inputRecord
	line  int
}

type inputRecord struct {
	recordjson.Record
	line int
	err  error
}

func (in *previewedInput) read() (r inputRecord) {
	r.Record, r.err = in.source.Next()
	r.line = in.source.Line()
	return r
}

func (in *previewedInput) Line() int { return in.line }

func (in *previewedInput) Next() (recordjson.Record, error) {
	var r inputRecord
	switch {
	case len(in.ahead) > 0:
		r, in.ahead[0] = in.ahead[0], inputRecord{}
		in.ahead = in.ahead[1:]
	case in.late != nil:
		r, in.late = <-in.late, nil
	default:
		r = in.read()
	}
	in.line = r.line
	return r.Record, r.err
}

// preview may be called once.
func (in *previewedInput) preview(wantsMore func(*recordjson.Record) bool) {
	deadline := time.After(previewTime)
	for size := 0; size < previewBytes && len(in.ahead) < previewRecords; {
		next := make(chan inputRecord, 1)
		go func() { next <- in.read() }()
		select {
		case r := <-next:
			if in.ahead = append(in.ahead, r); r.err != nil || !wantsMore(&r.Record) {
				return
			}
			size += len(r.Key.Bytes) + len(r.Value.Bytes) + len(r.Value.Decoded)
		case <-deadline:
			in.late = next
			return
		}
	}
}

// importedKeys samples an import from its current record on, which has this key and partition. It returns nil for any other input.
func importedKeys(key []byte, partition int32, in input) func() *records.ImportSample {
	whole, ok := in.(*previewedInput)
	if !ok || partition < 0 {
		return nil
	}
	return func() *records.ImportSample {
		var sample records.ImportSample
		sample.Add(key, partition)
		whole.preview(func(r *recordjson.Record) bool { return sample.Add(r.Key.Bytes, r.Partition) })
		return &sample
	}
}
