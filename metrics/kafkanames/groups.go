package kafkanames

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/broker/lag"
	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/metadata"
)

// groups tells how far the groups are that this broker coordinates. Where the partitions end
// that other brokers lead, these are asked, once each.
func (c *Collector) groups(out *series, img *metadata.Image, ends map[string]map[int32]int64) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	groups := c.s.Groups(ctx)
	var asking sync.WaitGroup
	asking.Go(func() { c.askOthers(ctx, img, groups, ends) })
	all := groupSet{img: img, held: groups, bounds: lag.Bounds{}}
	c.addBounds(ctx, img, groups, all.bounds)
	all.unread = c.s.Lag.Measure(ctx, all.positions(groups))
	asking.Wait()

	if c.s.OtherGroups != nil {
		all.others = c.s.OtherGroups(groups)
		left := timeBudget(scrapeTimeout)
		for some := range all.others {
			left.spend(func(ctx context.Context) {
				c.askOthers(ctx, img, some, ends)
				c.addBounds(ctx, img, some, all.bounds)
			})
		}
		all.measure = func(some []group.Progress) (found map[lag.Position]lag.Unread) {
			left.spend(func(ctx context.Context) { found = c.s.Lag.Measure(ctx, all.positions(some)) })
			return found
		}
	}
	groupSeries(out, all, ends, c.s.Now())
}

// addBounds looks up the partitions in which stopped groups have no offset, and those of topics with a delay.
func (c *Collector) addBounds(ctx context.Context, img *metadata.Image, groups []group.Progress, bounds lag.Bounds) {
	missing := map[lag.Position]bool{}
	need := func(topic string, p int32) {
		if _, known := bounds[lag.EndOf(topic, p)]; !known {
			missing[lag.EndOf(topic, p)] = true
		}
	}
	for _, g := range groups {
		for topic, p := range g.Unattended {
			need(topic, p)
		}
		for topic, offsets := range g.Committed {
			if hasDelay(img, topic) {
				for p := range offsets {
					need(topic, p)
				}
			}
		}
	}
	if len(missing) > 0 {
		maps.Copy(bounds, c.s.Lag.Measure(ctx, slices.Collect(maps.Keys(missing))))
	}
}

func hasDelay(img *metadata.Image, topic string) bool {
	t := img.Topic(topic)
	return t != nil && t.DeliveryDelayMs() > 0
}

// timeBudget bounds the sum of several waits, between which the page is written.
type timeBudget time.Duration

func (b *timeBudget) spend(wait func(context.Context)) {
	if *b <= 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(*b))
	defer cancel()
	began := time.Now()
	wait(ctx)
	*b -= timeBudget(time.Since(began))
}

// groupSet has the groups of a scrape. Usually all are held in memory, and others is nil or empty.
type groupSet struct {
	img  *metadata.Image
	held []group.Progress
	// unread belongs to the held groups.
	unread map[lag.Position]lag.Unread
	// bounds are those of the partitions in which a stopped group has no offset, and of topics with a delay.
	bounds lag.Bounds
	// others are read again for each name, and measure looks up their positions.
	others  iter.Seq[[]group.Progress]
	measure func([]group.Progress) map[lag.Position]lag.Unread
}

func (s groupSet) each(do func([]group.Progress)) {
	do(s.held)
	s.eachOther(do)
}

func (s groupSet) eachOther(do func([]group.Progress)) {
	if s.others != nil {
		for some := range s.others {
			do(some)
		}
	}
}

// positions are the distinct offsets at which groups are.
func (s groupSet) positions(groups []group.Progress) []lag.Position {
	distinct := map[lag.Position]bool{}
	for _, g := range groups {
		for at := range lag.Positions(g.Committed) {
			distinct[at] = true
		}
		for topic, p := range g.Unattended {
			distinct[s.bounds.StartOf(topic, p)] = true
		}
	}
	return slices.Collect(maps.Keys(distinct))
}

// figure is a number for each partition of a group, if it is known.
type figure struct {
	committed func(lag.Position) (float64, bool)
	// unattended is for a partition in which a stopped group has no offset. It may be nil.
	unattended func(topic string, partition int32) (float64, bool)
}

func (f figure) each(g group.Progress, topic string, do func(partition int32, value float64, known bool)) {
	for p, offset := range g.Committed[topic] {
		value, known := f.committed(lag.Position{Topic: topic, Partition: p, Offset: offset})
		do(p, value, known)
	}
	if f.unattended == nil {
		return
	}
	for p := range g.UnattendedIn(topic) {
		value, known := f.unattended(topic, p)
		do(p, value, known)
	}
}

// groupSeries walks the groups once for each name. There are three series for each committed offset,
// which are too many to hold in memory.
func groupSeries(out *series, all groupSet, ends map[string]map[int32]int64, now time.Time) {
	out.byName()
	labels := []string{"consumergroup", "topic", "partition"}
	all.each(func(groups []group.Progress) {
		for _, g := range groups {
			out.gauge("kafka_consumergroup_members", "Members of the group.", float64(g.Members), labels[:1], g.Group)
		}
	})
	values := make([]string, len(labels))
	eachOffset := func(groups []group.Progress, name, help string, of figure) {
		for _, g := range groups {
			for topic := range g.Committed {
				of.each(g, topic, func(p int32, value float64, known bool) {
					if known {
						values[0], values[1], values[2] = g.Group, topic, itoa(p)
						out.gauge(name, help, value, labels, values...)
					}
				})
			}
		}
	}
	// eachTopic leaves out a sum of which a part is not known.
	eachTopic := func(groups []group.Progress, name, help string, of figure) {
		for _, g := range groups {
			for topic := range g.Committed {
				sum, whole := 0.0, true
				of.each(g, topic, func(_ int32, value float64, known bool) { sum, whole = sum+value, whole && known })
				if whole {
					out.gauge(name, help, sum, labels[:2], g.Group, topic)
				}
			}
		}
	}
	offset := figure{committed: func(at lag.Position) (float64, bool) { return float64(at.Offset), true }}
	behind := figure{
		committed: func(at lag.Position) (float64, bool) {
			end, known := ends[at.Topic][at.Partition]
			if hasDelay(all.img, at.Topic) { // an autoscaler must not start consumers for records that wait
				log, found := all.bounds[lag.EndOf(at.Topic, at.Partition)]
				end, known = log.End, found
			}
			return float64(max(end-at.Offset, 0)), known // The watermark may have been read before the group went on.
		},
		unattended: func(topic string, p int32) (float64, bool) {
			log, known := all.bounds[lag.EndOf(topic, p)]
			return float64(log.End - log.Start), known
		},
	}
	all.each(func(groups []group.Progress) {
		eachOffset(groups, "kafka_consumergroup_current_offset", "Offset that the group committed.", offset)
	})
	all.each(func(groups []group.Progress) {
		eachTopic(groups, "kafka_consumergroup_current_offset_sum", "Sum of the offsets that the group committed.", offset)
	})
	all.each(func(groups []group.Progress) {
		eachOffset(groups, "kafka_consumergroup_lag", "Records that the group has not read.", behind)
	})
	all.each(func(groups []group.Progress) {
		eachTopic(groups, "kafka_consumergroup_lag_sum", "Records of the topic that the group has not read.", behind)
	})
	ages := func(groups []group.Progress, unread map[lag.Position]lag.Unread) {
		const help = "Age of the first record that the group has not read, 0 if it has read all."
		ageAt := func(at lag.Position) (float64, bool) {
			first, responded := unread[at]
			age, ok := first.Age(now)
			return age.Seconds(), ok && responded
		}
		ageAtStart := func(topic string, p int32) (float64, bool) { return ageAt(all.bounds.StartOf(topic, p)) }
		eachOffset(groups, "gregor_group_lag_seconds", help, figure{ageAt, ageAtStart})
	}
	ages(all.held, all.unread)
	all.eachOther(func(groups []group.Progress) { ages(groups, all.measure(groups)) })
}

// askOthers adds to ends what the groups need of partitions that others lead.
func (c *Collector) askOthers(ctx context.Context, img *metadata.Image, groups []group.Progress, ends map[string]map[int32]int64) {
	ask := map[int32]map[string]map[int32]int64{} // leader, topic, partition
	for i := range groups {
		for topic, committed := range groups[i].Committed {
			for p := range committed {
				leader := leaderOf(img, topic, p)
				if _, known := ends[topic][p]; known || leader < 0 || leader == c.s.NodeID {
					continue
				}
				if ask[leader] == nil {
					ask[leader] = map[string]map[int32]int64{}
				}
				if ask[leader][topic] == nil {
					ask[leader][topic] = map[int32]int64{}
				}
				ask[leader][topic][p] = 0
			}
		}
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for leader, topics := range ask {
		asking.Go(func() {
			of := make(map[string][]int32, len(topics))
			for topic, partitions := range topics {
				of[topic] = sorted(partitions)
			}
			response := c.s.Ends(ctx, leader, of)
			mu.Lock()
			defer mu.Unlock()
			for topic, partitions := range response {
				if ends[topic] == nil {
					ends[topic] = map[int32]int64{}
				}
				maps.Copy(ends[topic], partitions)
			}
		})
	}
	asking.Wait()
}
