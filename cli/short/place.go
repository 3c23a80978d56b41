package short

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/admin/offsetreset"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// place is somewhere in a log, as people say it: start, end, 42 for an offset, -5 for the
// last five offsets, 10m for ten minutes ago, or a time.
type place offsetreset.Target

const places = "start, end, an offset, -5 for the last five offsets, 10m or 2d for so long ago, or a local time as 2006-01-02T15:04:05"

func parsePlace(typed string, now time.Time) (place, error) {
	typed = strings.TrimSpace(typed)
	switch typed {
	case "start":
		return place{Kind: offsetreset.Earliest}, nil
	case "end":
		return place{Kind: offsetreset.Latest}, nil
	}
	if n, err := strconv.ParseInt(typed, 10, 64); err == nil {
		if strings.HasPrefix(typed, "+") {
			return place{}, fmt.Errorf("%q could be an offset or a distance; write the offset as %d, or move a group with gregor group reset --by %[2]d", typed, n)
		}
		if n < 0 || strings.HasPrefix(typed, "-") {
			return place{Kind: offsetreset.BeforeEnd, N: -n}, nil
		}
		return place{Kind: offsetreset.Offset, N: n}, nil
	}
	at, ok := text.ParseTime(typed, now)
	if !ok {
		return place{}, fmt.Errorf("%q is no place in a log: it is %s", typed, places)
	}
	if zone := os.Getenv("TZ"); isUnknownZone(zone, now.Location()) && dependsOnZone(typed, now) {
		return place{}, fmt.Errorf("TZ=%s is not a known time zone; use a name such as Asia/Shanghai, or a time such as 2006-01-02T15:04:05+08:00", zone)
	}
	if _, ofToday := text.ParseTimeOfDay(typed); ofToday && at.After(now) { // it may mean yesterday
		return place{}, fmt.Errorf("%q is later today; add the date, such as %s", typed, at.AddDate(0, 0, -1).Format("2006-01-02T15:04:05"))
	}
	return place{Kind: offsetreset.Time, At: at}, nil
}

// parsePlaceOfChange is parsePlace for a command that deletes or skips the records before the place.
func parsePlaceOfChange(typed string, now time.Time) (place, error) {
	if _, ofToday := text.ParseTimeOfDay(strings.TrimSpace(typed)); ofToday {
		return place{}, fmt.Errorf("%q could be a time or a partition and an offset; write the offset alone, or add the date, such as %s",
			typed, now.Format("2006-01-02T15:04:05"))
	}
	at, err := parsePlace(typed, now)
	if err == nil && at.Kind == offsetreset.Time && at.At.After(now) {
		return place{}, fmt.Errorf("%s is in the future; write end to mean all existing records", at.At.Format(time.RFC3339))
	}
	return at, err
}

// beyondEnd rejects an offset that a partition does not have yet. It is often a Unix time, as kcat and rpk take it, and must not
// count as the end.
func beyondEnd(offset int64, tp cli.TopicPartition, end int64) error {
	hint := "write end to mean the end, or choose the partition with -p"
	for _, t := range []time.Time{time.Unix(offset, 0).UTC(), time.UnixMilli(offset).UTC()} {
		if t.Year() > 2010 && t.Year() < 2100 {
			hint = "if you mean a time, write " + t.Format(time.RFC3339Nano)
		}
	}
	return fmt.Errorf("offset %d is beyond the end of %s, which is %d; %s", offset, tp, end, hint)
}

func dependsOnZone(typed string, now time.Time) bool {
	inUTC, _ := text.ParseTime(typed, now.UTC())
	elsewhere, _ := text.ParseTime(typed, now.In(time.FixedZone("", 3600)))
	return !inUTC.Equal(elsewhere)
}

// isUnknownZone says that Go has silently taken UTC in place of the zone in TZ.
func isUnknownZone(zone string, local *time.Location) bool {
	meansUTC := slices.Contains([]string{"", "UTC", "UTC0", "UTC+0", "UTC+00:00", "/etc/localtime"}, strings.TrimPrefix(zone, ":"))
	return !meansUTC && local != time.UTC && local.String() == "UTC"
}

// searchTimeout is how long a broker searches tiered records for a time, by default.
const searchTimeout = 30 * time.Second

// awaitsSearch says that a command waits for searchTimeout instead of the default of --timeout.
func (f *flags) awaitsSearch(at ...place) bool {
	return !f.given("timeout") && slices.ContainsFunc(at, func(p place) bool { return p.Kind == offsetreset.Time })
}

// find is the place's offset in each partition, never beyond either end.
func (p place) find(ctx context.Context, admin *cli.Admin, partitions []cli.TopicPartition, onlyDue bool) (cli.Offsets, error) {
	starts, err := admin.OffsetsAt(ctx, partitions, cli.Earliest)
	if err != nil || p.Kind == offsetreset.Earliest {
		return starts, err
	}
	ends, err := endsOf(ctx, admin, partitions, cli.Latest, onlyDue)
	if err != nil {
		return cli.Offsets{}, err
	}
	var since cli.Offsets
	if p.Kind == offsetreset.Time {
		if since, err = admin.OffsetsAt(ctx, partitions, offsetreset.Target(p).Timestamp()); err != nil {
			return cli.Offsets{}, err
		}
		ends = ends.DependingOn(since)
	}
	startOf, atTime := starts.Known(), since.Known()
	for i, end := range ends.Rows {
		log := offsetreset.Log{Start: startOf[end.TopicPartition], End: end.Value, AtTime: offsetreset.None}
		if found, ok := atTime[end.TopicPartition]; ok {
			log.AtTime = found
		}
		_, ends.Rows[i].Value = offsetreset.Target(p).In(log)
	}
	return ends.DependingOn(starts), nil
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
