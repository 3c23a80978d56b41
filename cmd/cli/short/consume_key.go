package short

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/recordjson"
)

// keySearch selects the records of consume --key. It needs all partitions, because libraries hash keys differently, and added partitions
// move keys.
type keySearch struct {
	key string
	// asJSON is nil unless the key is valid JSON.
	asJSON any
	// latest has the last match of each partition. It is nil without --latest.
	latest map[cli.TopicPartition]*kgo.Record
	found  bool
	// sawEncoded says that a key began like a schema id, and was not decoded.
	sawEncoded bool
}

// prepareSearch checks --key and --latest against the other options.
func (c *consumer) prepareSearch(cmd *cobra.Command, key string, latest bool, group string) error {
	switch searches := cmd.Flags().Changed("key"); {
	case !searches && latest:
		return errors.New("--latest needs --key; --from -1 reads the last offset of each partition, and --from end -f the new records")
	case !searches:
		return nil
	case group != "":
		return fmt.Errorf("--key does not work in the consumer group %s, which would miss the records of all other keys", group)
	case latest && (c.follow || c.most >= 0):
		return errors.New("--latest reads to the end and prints one record, so it does not go with -f or -n")
	}
	c.search = &keySearch{key: key, asJSON: jsonValue([]byte(key))}
	if latest {
		c.search.latest = map[cli.TopicPartition]*kgo.Record{}
	}
	return nil
}

// jsonValue returns nil for text that is not JSON. Numbers keep their digits, because ids may not fit into a float.
func jsonValue(text []byte) (value any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if !json.Valid(text) || decoder.Decode(&value) != nil {
		return nil
	}
	return value
}

// selects says whether a record is to be printed now. A nil search selects every record.
func (s *keySearch) selects(ctx context.Context, p *printer, r *kgo.Record) (bool, error) {
	if s == nil {
		return true, nil
	}
	if matches, err := s.matches(ctx, p, r); !matches {
		return false, err
	}
	s.found = true
	if s.latest != nil {
		s.latest[cli.TopicPartition{Topic: r.Topic, Partition: r.Partition}] = r
	}
	return s.latest == nil, nil
}

// matches compares the key's bytes, and then the decoded key if the printer decodes.
func (s *keySearch) matches(ctx context.Context, p *printer, r *kgo.Record) (bool, error) {
	if r.Key == nil || string(r.Key) == s.key {
		return r.Key != nil, nil
	}
	if p.decoder == nil {
		s.sawEncoded = s.sawEncoded || len(r.Key) > 0 && r.Key[0] == 0
		return false, nil
	}
	p.record = fromKafka(r)
	p.record.Value = recordjson.Data{}
	if err := p.decode(ctx, &p.record); err != nil || p.record.Key.Decoded == nil {
		return false, err
	}
	decoded := jsonValue(p.record.Key.Decoded)
	return decoded == s.key || s.asJSON != nil && reflect.DeepEqual(decoded, s.asJSON), nil
}

// finish prints the latest record of each topic, or says that nothing was found. Between partitions, the timestamps decide.
func (s *keySearch) finish(ctx context.Context, p *printer) error {
	if !s.found {
		hint := ""
		if s.sawEncoded {
			hint = "; some keys are binary, so add --decode if they have a schema"
		}
		fmt.Fprintf(p.warnings, "found no record with the key %q%s\n", s.key, hint)
	}
	byTopic := map[string][]*kgo.Record{}
	for tp, r := range s.latest {
		byTopic[tp.Topic] = append(byTopic[tp.Topic], r)
	}
	for _, topic := range sortedKeys(byTopic) {
		newest := slices.MaxFunc(byTopic[topic], func(a, b *kgo.Record) int {
			return cmp.Or(a.Timestamp.Compare(b.Timestamp), cmp.Compare(a.Partition, b.Partition))
		})
		if n := len(byTopic[topic]); n > 1 {
			fmt.Fprintf(p.warnings, "warning: the key is in %d partitions of %s; partition %d has the newest timestamp\n", n, topic, newest.Partition)
		}
		if newest.Value == nil && !p.json {
			fmt.Fprintf(p.warnings, "the key's latest record in %s is a tombstone\n", topic)
		}
		if err := p.print(ctx, newest); err != nil {
			return cmp.Or(p.out.Flush(), err)
		}
	}
	return p.out.Flush()
}
