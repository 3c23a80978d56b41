package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/protocol"
)

// Group asks a group's coordinator for its state, and then for its stable offsets. A group that does not exist has neither members nor
// offsets. The offsets of a share group are left out.
func (s *Source) Group(ctx context.Context, name string) (group GroupOffsets, _ error) {
	err := s.askCoordinator(ctx, name, func(ctx context.Context, c *conn) error {
		listed, incomplete, err := c.listGroups(ctx)
		if err = cmp.Or(err, incomplete); err != nil {
			return err
		}
		group = GroupOffsets{Group: name}
		if i := slices.IndexFunc(listed, func(g GroupOffsets) bool { return g.Group == name }); i >= 0 {
			group = listed[i]
		}
		if group.Share {
			return nil
		}
		// Members would keep the offsets unstable with their transactions.
		responses, err := c.fetchOffsets(ctx, []string{name}, !group.HasMembers)
		response, found := responses[name]
		switch {
		case err != nil || !found:
			return cmp.Or(err, errLeftOut)
		case errors.Is(response.err, kerr.GroupIDNotFound):
			return nil
		}
		group.Offsets = response.Offsets
		return response.err
	})
	return group, err
}

// Commit sets the offsets of a group without members, as an administrator's tool does.
func (s *Source) Commit(ctx context.Context, group string, offsets []Offset) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = group
	for _, o := range slices.SortedFunc(slices.Values(offsets), func(a, b Offset) int { return strings.Compare(a.Topic, b.Topic) }) {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != o.Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: o.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{
			Partition: o.Partition, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: &o.Metadata,
		})
	}
	return s.askCoordinator(ctx, group, func(ctx context.Context, c *conn) error {
		var rejected error
		responses := 0
		err := c.ask(ctx, req, func(w *protocol.WireReader) {
			each(w, 3, func() {
				topic := nullableText(w)
				each(w, 7, func() {
					responses++
					if partition, err := w.Int32(), code(w); err != nil && rejected == nil {
						rejected = fmt.Errorf("%.249s-%d: %w", topic, partition, err)
					}
				})
			})
			w.Require(responses == len(offsets))
		})
		return cmp.Or(err, rejected)
	})
}

// askCoordinator repeats a query for some seconds while the group's coordinator is loading or moving.
func (s *Source) askCoordinator(ctx context.Context, group string, query func(context.Context, *conn) error) error {
	ctx, cancel := s.limit(ctx, queryTimeout)
	defer cancel()
	pause := backoff.Backoff{First: 100 * time.Millisecond, Longest: time.Second}
	for began := time.Now(); ; {
		coordinator, err := askAny(ctx, s, func(ctx context.Context, c *conn) (endpoint, error) { return c.findCoordinator(ctx, group) })
		if err == nil {
			err = s.with(ctx, coordinator, func(c *conn) error { return query(ctx, c) })
		}
		if !kerr.IsRetriable(err) || time.Since(began) > connectTime || pause.Wait(ctx) != nil {
			return err
		}
	}
}

func (c *conn) findCoordinator(ctx context.Context, group string) (coordinator endpoint, _ error) {
	rejected := errLeftOut
	err := c.ask(ctx, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}}, func(w *protocol.WireReader) {
		each(w, 14, func() {
			nullableText(w) // key
			id, host, port := w.Int32(), nullableText(w), w.Int32()
			coordinator, rejected = endpoint{id, net.JoinHostPort(host, strconv.Itoa(int(port)))}, code(w)
			nullableText(w) // error message
		})
	})
	return coordinator, cmp.Or(err, rejected)
}

// listGroups returns the groups that a broker coordinates, without their offsets. incomplete is the error in the response.
func (c *conn) listGroups(ctx context.Context) (groups []GroupOffsets, incomplete, err error) {
	req := kmsg.NewPtrListGroupsRequest()
	err = c.ask(ctx, req, func(w *protocol.WireReader) {
		incomplete = code(w)
		each(w, 4, func() {
			g := GroupOffsets{Group: w.Str("")}
			nullableText(w) // a classic group may call its protocol anything
			state := nullableText(w)
			g.HasMembers = !strings.EqualFold(state, "Empty") && !strings.EqualFold(state, "Dead")
			if req.Version >= 5 {
				g.Share = strings.EqualFold(nullableText(w), "share")
			}
			groups = append(groups, g)
			w.Require(len(groups) <= maxEntries)
		})
	})
	return groups, incomplete, err
}
