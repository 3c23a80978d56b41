package fullsegments

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/wire"
)

const (
	backlogPartitions  = 96
	partitionsOfReader = 8
	laggingGroups      = 2
)

// Reads measures what a scrape, lookups and a backlog cost on a full broker.
func Reads(b *suite.Bench) error {
	b.Logf("scenario 31.2: reads of %d full partitions", b.Full.Partitions)
	lookups := [][]string{{"", "series of the lag in seconds", "first scrape", "ListOffsets by time", "console: groups", "console: partitions"}}
	partitions, fetches := min(backlogPartitions, b.Full.Partitions), int(min(b.Full.Segment/machine.Megabyte/2, 20))
	var contenders []suite.Contender
	for _, name := range suite.Names(b.Brokers()) {
		s, err := startOwn(b, name)
		if err != nil {
			return err
		}
		defer s.Stop()
		if err := makeFull(b, s, b.Full.Partitions); err != nil {
			return err
		}
		row, err := lookUpInFull(b, s)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		lookups = append(lookups, row)
		read := func() error { return readBacklog(b.Template, s, partitions, 0, fetches) }
		if err := errors.Join(read(), b.WarmUp(s, 2*b.Warmup, read)); err != nil {
			return err
		}
		contenders = append(contenders, suite.Contender{Line: name, S: s, Run: func(timed func(int64, func() error) error) error {
			return timed(int64(partitions*fetches)*machine.Megabyte, read)
		}})
	}
	b.Report.Section(fmt.Sprintf("31.2 Lookups in %d full partitions, MB read", b.Full.Partitions), lookups...)
	b.Report.Note("%d groups have committed an offset in each sealed segment, mostly inside a batch. The scrape of `/metrics/kafka` is the first "+
		"read after the start. ListOffsets asks for all partitions. Kafka has neither this metric nor a console.", laggingGroups)
	all, err := b.Interleave(contenders, b.Reps, false)
	if err != nil {
		return err
	}
	b.Report.Table(fmt.Sprintf("31.2 A backlog in the sealed segments of %d partitions, warm page cache", partitions), "GB", all)
	b.Report.Note("Each consumer has %d partitions, and fetches 1 MiB of each partition %d times.", partitionsOfReader, fetches)
	b.Report.RatioAim("a backlog in full segments against Kafka", all, "gregor", "kafka", (*stats.Series).CPUPerGB, 1)
	return nil
}

// readBacklog shares the first partitions among consumers, which all begin at one offset.
func readBacklog(t *suite.LogTemplate, s *brokers.Subject, partitions int, offset int64, fetches int) error {
	var taken atomic.Int64
	return machine.Parallel((partitions+partitionsOfReader-1)/partitionsOfReader, func() error {
		own := *t.Load
		own.FirstPartition = int(taken.Add(partitionsOfReader)) - partitionsOfReader
		own.Partitions = min(partitionsOfReader, partitions-own.FirstPartition)
		c, err := clients.NewConsumer(s, &own, t.SealedEnd, machine.Megabyte)
		if err != nil {
			return err
		}
		defer c.C.Close()
		for i := range c.Offsets {
			c.Offsets[i] = offset
		}
		return machine.ForEach(0, fetches, 1, func(int) error { return c.Fetch() })
	})
}

// lookUpInFull returns a broker's row of the table of lookups.
func lookUpInFull(b *suite.Bench, s *brokers.Subject) (row []string, failure error) {
	cost := func(f func() error) float64 {
		mb, err := megabytesRead(s.PID, f)
		failure = errors.Join(failure, err)
		return mb
	}
	byTime := func() error { return clients.AwaitOffset(s, fullTopic, b.Full.Partitions, b.Template.SealedTime, 1) }
	if s.Name == "kafka" {
		row = []string{s.Name, "-", "-", fmt.Sprintf("%.1f", cost(byTime)), "-", "-"}
		return row, failure
	}
	if err := machine.ForEach(0, laggingGroups, 1, func(group int) error { return commitInSealed(b, s, group) }); err != nil {
		return nil, err
	}
	var page []byte
	view := func(path string) float64 {
		return cost(func() (err error) {
			page, err = brokers.Get("http://" + s.HTTP + path)
			return err
		})
	}
	scrape := view("/metrics/kafka")
	found, offsets := bytes.Count(page, []byte("\ngregor_group_lag_seconds{")), laggingGroups*b.Full.Partitions
	if s.Name == "gregor" {
		b.Report.LeastAim("series of the lag in seconds in the first scrape", float64(found), float64(offsets))
		b.Report.LimitAim(fmt.Sprintf("read for a scrape with %d lagging offsets, MB", offsets), scrape, 30)
	}
	row = figures(fmt.Sprintf("%d of %d", found, offsets), "%.1f", scrape, cost(byTime), view("/ui/groups"), view("/ui/topics/"+fullTopic+"/partitions"))
	return append([]string{s.Name}, row...), failure
}

// commitInSealed gives a group an offset in each sealed segment. The offsets of all groups are spread evenly over the segment.
func commitInSealed(b *suite.Bench, s *brokers.Subject, group int) error {
	m := &clients.Member{Group: fmt.Sprint("lagging-", group), Topic: fullTopic, Partitions: int32(b.Full.Partitions), Epoch: -1}
	req := m.CommitRequest()
	for i := range req.Topics[0].Partitions {
		req.Topics[0].Partitions[i].Offset = b.Template.SealedEnd * int64(laggingGroups*i+group) / int64(laggingGroups*b.Full.Partitions)
	}
	if err := s.AwaitCoordinator(brokers.GroupCoordinator, m.Group); err != nil {
		return err
	}
	return s.Patiently(func(c *wire.Conn) (int16, error) {
		resp, err := c.Do(req)
		if err != nil {
			return 0, err
		}
		return resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode, nil
	})
}
