package short

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/admin/records"
)

// keyMatcher says which of some typed keys a record has, and decodes its key only if the bytes do not tell.
type keyMatcher struct {
	*records.KeySet
	// decode adds the JSON to a record, if the command decodes. record is reused for it.
	decode func(context.Context, *recordjson.Record) error
	record recordjson.Record
}

func newKeyMatcher(decode func(context.Context, *recordjson.Record) error) *keyMatcher {
	return &keyMatcher{KeySet: records.NewKeySet(), decode: decode}
}

// match compares the key's bytes, and then the decoded key. If neither matches, undecoded is the record unless its key was decoded.
func (m *keyMatcher) match(ctx context.Context, r *kgo.Record) (numbers []int, undecoded *recordjson.Record, _ error) {
	if numbers := m.MatchBytes(r.Key); numbers != nil || r.Key == nil {
		return numbers, nil, nil
	}
	m.record = fromKafka(r)
	m.record.Value = recordjson.Data{}
	if err := m.decode(ctx, &m.record); err != nil {
		return nil, nil, err
	}
	if m.record.Key.Decoded == nil {
		return nil, &m.record, nil
	}
	return m.MatchDecoded(m.record.Key.Decoded), nil, nil
}
