package short

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/cli"
)

// doubt is a reason to think that writing a record would not do what was meant. produce stops at such a record, unless --allow
// names the doubt.
type doubt string

const (
	expiredRecords doubt = "expired"
	fallingOffsets doubt = "unordered"
	movedKeys      doubt = "moved-keys"
	replacedBytes  doubt = "replaced-bytes"
	missingValues  doubt = "missing-values"
	plainValues    doubt = "plain-values"
	unknownKeys    doubt = "unknown-keys"
	undecodedKeys  doubt = "undecoded-keys"
	foreignIDs     doubt = "foreign-ids"
)

var doubts = []string{
	string(expiredRecords), string(fallingOffsets), string(movedKeys), string(replacedBytes), string(missingValues),
	string(plainValues), string(foreignIDs), string(unknownKeys), string(undecodedKeys),
}

// allowed has the values of --allow.
type allowed []string

func (a allowed) check() error { return a.checkAmong(doubts) }

func (a allowed) checkAmong(doubts []string) error {
	for _, name := range a {
		if !slices.Contains(doubts, name) {
			return fmt.Errorf("--allow %s: choose from %s", name, strings.Join(doubts, ", "))
		}
	}
	return nil
}

func (a allowed) has(d doubt) bool { return slices.Contains(a, string(d)) }

// reject returns nil if the doubt is allowed.
func (a allowed) reject(d doubt, cause error) error {
	if a.has(d) {
		return nil
	}
	return fmt.Errorf("%w\nTo write such records all the same, add --allow %s", cause, d)
}

// checkExport is for what the export itself has lost or reversed.
func (p *producer) checkExport(r *recordjson.Record) error {
	var replaced, missing, falling error
	if r.MayBeReplaced {
		replaced = p.allowed.reject(replacedBytes,
			errors.New("the record has the character U+FFFD, which rpk and jq write in place of binary data; export with gregor consume -o json"))
	}
	if r.LacksValue {
		missing = p.allowed.reject(missingValues,
			errors.New("value: the field is missing, so the record would be a tombstone, but older versions of rpk also leave an empty value out"))
	}
	if previous, falls := p.order.follows(r); falls {
		falling = p.allowed.reject(fallingOffsets, fmt.Errorf(
			"offset: %d comes after %d of the same partition, so a key could end with an older value; reverse a file that has the newest record first with tac",
			r.Offset, previous))
	}
	return errors.Join(replaced, missing, falling)
}

// orderCheck has the latest offset of each partition of the input.
type orderCheck map[cli.TopicPartition]int64

// follows returns the offset of the previous record of the same partition, and whether this record's offset is lower.
func (o orderCheck) follows(r *recordjson.Record) (previous int64, falls bool) {
	const maxPartitions = 100_000
	if r.Offset < 0 {
		return 0, false
	}
	if len(o) > maxPartitions {
		clear(o)
	}
	tp := cli.TopicPartition{Topic: r.Topic, Partition: r.Partition}
	previous, o[tp] = o[tp], r.Offset
	return previous, r.Offset < previous
}

func (p *producer) checkAge(ctx context.Context, to *delivery, timestamp time.Time) error {
	if to.producer == nil || timestamp.IsZero() {
		return nil
	}
	const advice = "raise retention.ms, or remove the field time, in which a number counts milliseconds"
	return p.allowed.checkAge(to.topic, to.producer.Retention(ctx), timestamp, time.Now(), advice)
}

// checkAge rejects a record that the topic's retention may delete at its next check.
func (a allowed) checkAge(topic string, retention time.Duration, timestamp, now time.Time, advice string) error {
	if retention <= 0 || timestamp.IsZero() || timestamp.UnixMilli() < 0 || now.Sub(timestamp) <= retention || a.has(expiredRecords) {
		return nil
	}
	return a.reject(expiredRecords, fmt.Errorf(
		"time: the record is of %s, but %s keeps records for %s, so the broker may delete it within minutes; %s",
		timestamp.UTC().Format(time.RFC3339), topic, roughAge(retention.Milliseconds()), advice))
}

// checkPartition rejects a key that would leave the partition that the input names for this topic. A partition of another topic says
// nothing about this one, so such a key is only counted.
func (p *producer) checkPartition(ctx context.Context, to *delivery, r *recordjson.Record, named int32) error {
	if to.producer == nil || r.Partition >= 0 || named < 0 || r.Key.Bytes == nil || p.allowed.has(movedKeys) {
		return nil
	}
	if hashed, err := p.partitionOf(ctx, to, r.Key.Bytes); err != nil || hashed == named {
		return err
	}
	if r.Topic != "" && r.Topic != p.topic {
		p.placement.moved.Add(1)
		return nil
	}
	return p.allowed.reject(movedKeys, fmt.Errorf(
		"partition: the key would leave partition %d, where its earlier records would stay, even after a tombstone; "+
			"add --keep-partitions, or the --partitioner of the topic's producers", named))
}
