package short

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

// lostRecord is a record that the target has not taken.
type lostRecord struct {
	*kgo.Record
	offset int64
	// isInvalid is false for a record that has failed only because of its batch, or for an unknown reason.
	isInvalid bool
}

func (c *copying) noteLoss(r *kgo.Record, at origin, err error) error {
	c.lost[at.partition] = append(c.lost[at.partition], lostRecord{r, int64(at.line), cli.CausedRejection(err)})
	return c.locate(at, cli.Refused(err))
}

// resendValid writes the records that were rejected together with a later record of their partition. The group then stops at the record
// that the error names, so whoever skips that record skips no other.
func (c *copying) resendValid(ctx context.Context) error {
	byPartition := c.lost
	c.lost = map[int32][]lostRecord{}
	var valid []func() error
	for partition, lost := range byPartition {
		slices.SortFunc(lost, compareOffsets)
		invalid := max(0, slices.IndexFunc(lost, func(r lostRecord) bool { return r.isInvalid }))
		c.lost[partition] = lost[invalid:]
		for _, r := range lost[:invalid] {
			from := origin{line: int(r.offset), partition: partition}
			valid = append(valid, func() error { return c.delivery.send(ctx, r.Record, from) })
		}
	}
	for _, send := range valid { // from here on, the delivery may write c.lost
		if err := send(); err != nil {
			return err
		}
	}
	return c.delivery.flush(ctx)
}

func compareOffsets(a, b lostRecord) int { return cmp.Compare(a.offset, b.offset) }

// firstLosses has the record at which each partition with a loss has to continue.
func (c *copying) firstLosses() map[int32]lostRecord {
	first := map[int32]lostRecord{}
	for partition, lost := range c.lost {
		first[partition] = slices.MinFunc(lost, compareOffsets)
	}
	return first
}

// adviseSkip names the commands that move the group past the invalid records at which it has stopped.
func (c *copying) adviseSkip(err error) error {
	first := c.firstLosses()
	for _, partition := range slices.Sorted(maps.Keys(first)) {
		if r := first[partition]; r.isInvalid {
			err = fmt.Errorf("%w\nTo skip the record at offset %d, run this against the source's cluster: gregor group reset %s -t %s -p %d --to %d",
				err, r.offset, c.group, c.source.topic, partition, r.offset+1)
		}
	}
	return err
}
