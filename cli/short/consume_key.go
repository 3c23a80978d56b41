package short

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/cli"
)

// keySearch selects the records of --key. It needs all partitions, because libraries hash keys differently, and added partitions
// move keys.
type keySearch struct {
	typed   string
	matcher *keyMatcher
	// latest has the last match of each partition. It is nil without --latest.
	latest map[cli.TopicPartition]*kgo.Record
	found  bool
	// sawBinary says that a key was neither text nor decoded.
	sawBinary bool
}

// prepareSearch checks --key and --latest against the other options.
func (c *reading) prepareSearch(cmd *cobra.Command, latest bool, group string, decode func(context.Context, *recordjson.Record) error) error {
	switch searches := cmd.Flags().Changed("key"); {
	case !searches && latest:
		return errors.New("--latest needs --key; --from -1 reads the last offset of each partition, and --from end -f the new records")
	case !searches && cmd.Flags().Changed("key-format"):
		return errors.New("--key-format needs --key")
	case !searches:
		return nil
	case group != "":
		return fmt.Errorf("--key does not work in the consumer group %s, which would miss the records of all other keys; leave out -g", group)
	case latest && (c.follow || c.most >= 0):
		return errors.New("--latest reads to the end and prints one record, so it does not go with -f or -n")
	}
	key, err := keyBytes(c.key, c.keyFormat)
	if err != nil {
		return err
	}
	c.search = &keySearch{typed: c.key, matcher: newKeyMatcher(decode)}
	c.search.matcher.Add(0, key)
	if latest {
		c.search.latest = map[cli.TopicPartition]*kgo.Record{}
	}
	return nil
}

// keyBytes writes numbers as Kafka's LongSerializer and IntegerSerializer do.
func keyBytes(typed, format string) (key []byte, err error) {
	var number int64
	switch format {
	case "text":
		key = []byte(typed)
	case "hex":
		key, err = hex.DecodeString(typed)
	case "long":
		number, err = strconv.ParseInt(typed, 10, 64)
		key = binary.BigEndian.AppendUint64(nil, uint64(number))
	case "int":
		number, err = strconv.ParseInt(typed, 10, 32)
		key = binary.BigEndian.AppendUint32(nil, uint32(number))
	default:
		return nil, fmt.Errorf("--key-format %s: the format is text, long, int or hex", format)
	}
	if err != nil {
		return nil, fmt.Errorf("the key %q is not valid in the format %s", typed, format)
	}
	return key, nil
}

// selects says whether a record is to be passed on now. A nil search selects every record.
func (s *keySearch) selects(ctx context.Context, r *kgo.Record) (bool, error) {
	if s == nil {
		return true, nil
	}
	if matches, undecoded, err := s.matcher.match(ctx, r); matches == nil {
		s.sawBinary = s.sawBinary || undecoded != nil && (bytes.IndexByte(r.Key, 0) >= 0 || !utf8.Valid(r.Key))
		return false, err
	}
	s.found = true
	if s.latest != nil {
		s.latest[cli.TopicPartition{Topic: r.Topic, Partition: r.Partition}] = r
	}
	return s.latest == nil, nil
}

func (s *keySearch) describeAbsence(forBinaryKeys string) string {
	text := fmt.Sprintf("found no record with the key %q", s.typed)
	if s.sawBinary {
		text += "; some keys are binary: " + forBinaryKeys
	}
	return text
}

// finish prints the latest record of each topic, or says that nothing was found. Between partitions, the timestamps decide.
func (s *keySearch) finish(ctx context.Context, p *printer) error {
	if !s.found {
		fmt.Fprintln(p.warnings, s.describeAbsence("add --decode if they have a schema, or give --key-format long, int or hex"))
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
