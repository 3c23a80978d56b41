package main

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/wire"
)

const (
	backlogPartitions  = 96
	partitionsOfReader = 8
	laggingGroups      = 2
)

// fullReads measures what a scrape, lookups and a backlog cost on a full broker.
func (b *bench) fullReads() error {
	b.logf("scenario 31.2: reads of %d full partitions", b.full.partitions)
	lookups := [][]string{{"", "series of the lag in seconds", "first scrape", "ListOffsets by time", "console: groups", "console: partitions"}}
	partitions, fetches := min(backlogPartitions, b.full.partitions), int(min(b.full.segment/megabyte/2, 20))
	var contenders []contender
	for _, name := range names(b.brokers()) {
		s, err := b.startOwn(name)
		if err != nil {
			return err
		}
		defer s.stop()
		if err := b.makeFull(s, b.full.partitions); err != nil {
			return err
		}
		row, err := b.lookUpInFull(s)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		lookups = append(lookups, row)
		read := func() error { return b.template.readBacklog(s, partitions, 0, fetches) }
		if err := errors.Join(read(), b.warmUp(s, 2*b.warmup, read)); err != nil {
			return err
		}
		contenders = append(contenders, contender{name, s, func(timed func(int64, func() error) error) error {
			return timed(int64(partitions*fetches)*megabyte, read)
		}})
	}
	b.report.section(fmt.Sprintf("31.2 Lookups in %d full partitions, MB read", b.full.partitions), lookups...)
	b.report.note("%d groups have committed an offset in each sealed segment, mostly inside a batch. The scrape of `/metrics/kafka` is the first "+
		"read after the start. ListOffsets asks for all partitions. Kafka has neither this metric nor a console.", laggingGroups)
	all, err := b.interleave(contenders, b.reps, false)
	if err != nil {
		return err
	}
	b.report.table(fmt.Sprintf("31.2 A backlog in the sealed segments of %d partitions, warm page cache", partitions), "GB", all)
	b.report.note("Each consumer has %d partitions, and fetches 1 MiB of each partition %d times.", partitionsOfReader, fetches)
	b.report.ratioAim("a backlog in full segments against Kafka", all, "gregor", "kafka", (*series).cpuPerGB, 1)
	return nil
}

// readBacklog shares the first partitions among consumers, which all begin at one offset.
func (t *logTemplate) readBacklog(s *subject, partitions int, offset int64, fetches int) error {
	var taken atomic.Int64
	return parallel((partitions+partitionsOfReader-1)/partitionsOfReader, func() error {
		own := *t.load
		own.firstPartition = int(taken.Add(partitionsOfReader)) - partitionsOfReader
		own.partitions = min(partitionsOfReader, partitions-own.firstPartition)
		c, err := newConsumer(s, &own, t.sealedEnd, megabyte)
		if err != nil {
			return err
		}
		defer c.c.close()
		for i := range c.offsets {
			c.offsets[i] = offset
		}
		return forEach(0, fetches, 1, func(int) error { return c.fetch() })
	})
}

// lookUpInFull returns a broker's row of the table of lookups.
func (b *bench) lookUpInFull(s *subject) (row []string, failure error) {
	cost := func(f func() error) float64 {
		mb, err := megabytesRead(s.pid, f)
		failure = errors.Join(failure, err)
		return mb
	}
	byTime := func() error { return s.awaitOffset(fullTopic, b.full.partitions, b.template.sealedTime, 1) }
	if s.name == "kafka" {
		row = []string{s.name, "-", "-", fmt.Sprintf("%.1f", cost(byTime)), "-", "-"}
		return row, failure
	}
	if err := forEach(0, laggingGroups, 1, func(group int) error { return b.commitInSealed(s, group) }); err != nil {
		return nil, err
	}
	var page []byte
	view := func(path string) float64 {
		return cost(func() (err error) {
			page, err = get("http://" + s.http + path)
			return err
		})
	}
	scrape := view("/metrics/kafka")
	found, offsets := bytes.Count(page, []byte("\ngregor_group_lag_seconds{")), laggingGroups*b.full.partitions
	if s.name == "gregor" {
		b.report.leastAim("series of the lag in seconds in the first scrape", float64(found), float64(offsets))
		b.report.limitAim(fmt.Sprintf("read for a scrape with %d lagging offsets, MB", offsets), scrape, 30)
	}
	row = figures(fmt.Sprintf("%d of %d", found, offsets), "%.1f", scrape, cost(byTime), view("/ui/groups"), view("/ui/topics/"+fullTopic+"/partitions"))
	return append([]string{s.name}, row...), failure
}

// commitInSealed gives a group an offset in each sealed segment. The offsets of all groups are spread evenly over the segment.
func (b *bench) commitInSealed(s *subject, group int) error {
	m := &member{group: fmt.Sprint("lagging-", group), topic: fullTopic, partitions: int32(b.full.partitions), epoch: -1}
	req := m.commitRequest()
	for i := range req.Topics[0].Partitions {
		req.Topics[0].Partitions[i].Offset = b.template.sealedEnd * int64(laggingGroups*i+group) / int64(laggingGroups*b.full.partitions)
	}
	if err := s.awaitCoordinator(groupCoordinator, m.group); err != nil {
		return err
	}
	return s.patiently(func(c *wire.Conn) (int16, error) {
		resp, err := c.Do(req)
		if err != nil {
			return 0, err
		}
		return resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode, nil
	})
}
