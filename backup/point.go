package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/gregor-broker/gregor/metadata"
	snapshot "github.com/gregor-broker/gregor/metadata/backup"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	pointFormat = 1
	// maxPointBytes bounds a restore point, compressed or not. A million partitions need less.
	maxPointBytes = 1 << 30
	pointWindow   = 1 << 20
)

// errDamaged is wrapped by the errors about the content of a restore point or a bundle.
var errDamaged = errors.New("damaged")

// Point is a restore point. It is stored in zstd with a checksum: one line of JSON, and then the file of `gregor metadata backup`.
type Point struct {
	Format int    `json:"format"`
	Name   string `json:"name"`
	// Previous is the newest restore point that the cluster had written or restored before this one.
	Previous string `json:"previous,omitempty"`
	// TakenMs is the time of the cuts, by the coordinator's clock.
	TakenMs int64 `json:"takenMs"`
	// Records is false if only tiered partitions have cuts, because the cluster did not back up records.
	Records bool  `json:"records,omitempty"`
	Cuts    []Cut `json:"cuts,omitempty"`
	// Bundles has all bundles that the cuts need, the oldest first.
	Bundles []Bundle `json:"bundles,omitempty"`
	// Unfinished is the previous restore point's floor if a broker did not report. That broker may still be writing bundles, and
	// would never finish a large backlog if it had to begin again for each restore point. The floor keeps the bundles of all brokers,
	// so it rises again when it has stood still for the time between two cleanups, counted from UnfinishedMs.
	Unfinished   int64 `json:"unfinished,omitempty"`
	UnfinishedMs int64 `json:"unfinishedMs,omitempty"`
	// MovesOffsets lets a restore move committed offsets across its gaps. A restore point of release 0.4.0 brings them back as stored.
	// STORED(0.4)
	MovesOffsets bool `json:"movesOffsets,omitempty"`
	// Secrets are the settings that Metadata lacks.
	Secrets []Secrets `json:"secrets,omitempty"`

	// Metadata has the tier keys that go with the cuts, which may be older than the rest of the metadata.
	Metadata snapshot.Snapshot `json:"-"`
	image    *metadata.Image
}

// Cut says which records of a partition a restore point has.
type Cut struct {
	metadata.PartitionID
	// The restored log has the offsets from Start to End, exclusive. For a tiered partition these follow the records that stay
	// in the bucket.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Epoch is the leader epoch of the record before End. It is nil if the cut needs no bundle, and in the cuts of release 0.4.0.
	// STORED(0.4)
	Epoch *int32 `json:"epoch,omitempty"`
	// Origin is that of the log's compaction state. A built log gets it, because replicas with different origins start over.
	Origin int64 `json:"origin,omitempty"`
	// The records above the tier key are in the bundles of Earlier, and then in those of Span. First is 0 if no bundle is needed.
	Earlier []Span `json:"earlier,omitempty"`
	Span
	// Latest is the highest log end that was seen, and Rate is how many offsets the log has lately gained in a second.
	Latest int64 `json:"latest"`
	Rate   int64 `json:"rate,omitempty"`
	// Behind says why the cut is older than the restore point or lacks records, or is empty.
	Behind string `json:"behind,omitempty"`
}

// Span stands for the bundles that Broker wrote for the restore points with the numbers First to Last.
type Span struct {
	Broker int32 `json:"broker,omitempty"`
	First  int64 `json:"first,omitempty"`
	Last   int64 `json:"last,omitempty"`
}

func (s Span) has(broker int32, number int64) bool {
	return s.First > 0 && s.Broker == broker && s.First <= number && number <= s.Last
}

// isOld says that the cut is of an earlier moment than its restore point.
func (c *Cut) isOld() bool { return c.Behind != "" && c.Behind != behindRepair }

func (c *Cut) needs(b Bundle) bool {
	number := numberOf(b.Point)
	return c.has(b.Broker, number) || slices.ContainsFunc(c.Earlier, func(s Span) bool { return s.has(b.Broker, number) })
}

// spans returns the spans of the cut, the oldest first.
func (c *Cut) spans() []Span {
	if c.First == 0 {
		return nil
	}
	return append(slices.Clip(c.Earlier), c.Span)
}

// bundlesIn returns the bundles of some lists that are in one of the spans, each once, the oldest first.
func bundlesIn(spans map[Span]bool, lists ...[]Bundle) []Bundle {
	bundles := slices.DeleteFunc(slices.Concat(lists...), func(b Bundle) bool {
		number := numberOf(b.Point)
		for span := range spans {
			if span.has(b.Broker, number) {
				return false
			}
		}
		return true
	})
	slices.SortFunc(bundles, func(a, b Bundle) int {
		return cmp.Or(strings.Compare(a.Point, b.Point), cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Part, b.Part), cmp.Compare(b.Bytes, a.Bytes))
	})
	return slices.CompactFunc(bundles, func(a, b Bundle) bool { return a.Point == b.Point && a.Broker == b.Broker && a.Part == b.Part })
}

// Image returns the metadata of a restore point that was read or assembled.
func (p *Point) Image() *metadata.Image { return p.image }

// taken is the time by which people select the restore point. The store's time does not serve: it is too late in a copy of the bucket,
// and a slow clock of the store would make --at select a restore point from after the mistake.
func (p *Point) taken() time.Time { return time.UnixMilli(p.TakenMs) }

// Behind describes the partitions that the restore point has in an older state than the others.
func (p *Point) Behind() []string { return p.behind(p.Cuts) }

func (p *Point) behind(ranges []Cut) (lines []string) {
	for _, c := range ranges {
		if c.Behind != "" {
			lines = append(lines, fmt.Sprintf("%s ends at offset %d: %s", p.partitionName(c.PartitionID), c.End, c.Behind))
		}
	}
	return lines
}

func (p *Point) partitionName(id metadata.PartitionID) string {
	return fmt.Sprint(p.image.TopicByID(id.Topic).Name, "-", id.Partition)
}

// floor is the lowest number of the bundles that a later restore point may need besides Bundles. No broker extends a span of a cut
// that is behind, so a partition without a leader keeps only its own bundles.
func (p *Point) floor() int64 {
	floor := numberOf(p.Name)
	if p.Unfinished > 0 {
		floor = min(floor, p.Unfinished)
	}
	for _, c := range p.Cuts {
		if c.First > 0 && !c.isOld() {
			floor = min(floor, c.spans()[0].First)
		}
	}
	return floor
}

func (p *Point) rangesByID() map[metadata.PartitionID]Cut {
	ranges := make(map[metadata.PartitionID]Cut, len(p.Cuts))
	for _, c := range p.Cuts {
		ranges[c.PartitionID] = c
	}
	return ranges
}

// validate checks what the readers rely on, and parses the metadata.
func (p *Point) validate() (err error) {
	if p.image, err = metadata.FromKVs(p.Metadata.KVs, p.Metadata.Revision); err != nil {
		return err
	}
	if numberOf(p.Name) == 0 || p.Previous != "" && numberOf(p.Previous) == 0 {
		return fmt.Errorf("%q or %q is not the name of a restore point", p.Name, p.Previous)
	}
	for _, c := range p.Cuts {
		t := p.image.TopicByID(c.Topic)
		if t == nil || c.Partition < 0 || int(c.Partition) >= len(t.Partitions) || c.Start < 0 || c.Start > c.End || c.Rate < 0 || c.Origin < 0 {
			return fmt.Errorf("the cut of partition %d of the topic with the id %s is invalid", c.Partition, metadata.FormatID(c.Topic))
		}
	}
	if len(p.rangesByID()) < len(p.Cuts) {
		return errors.New("a partition has two cuts")
	}
	for _, b := range p.Bundles {
		if numberOf(b.Point) == 0 || b.Broker < 0 || b.Part < 0 || b.Runs < 1 || b.Runs > maxRuns {
			return fmt.Errorf("the bundle %q is invalid", b.name())
		}
	}
	return nil
}

func (p *Point) encode() ([]byte, error) {
	var out bytes.Buffer
	w, err := zstd.NewWriter(&out, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(pointWindow))
	if err != nil {
		return nil, err
	}
	err = errors.Join(json.NewEncoder(w).Encode(p), p.Metadata.Write(w), w.Close())
	return out.Bytes(), err
}

func decodePoint(data []byte) (*Point, error) {
	r, err := zstd.NewReader(bytes.NewReader(data), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(pointWindow))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return parsePoint(io.LimitReader(r, maxPointBytes))
}

func parsePoint(text io.Reader) (*Point, error) {
	lines, p := bufio.NewReader(text), &Point{}
	header, err := lines.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(header, p)
	}
	if p.Format > pointFormat {
		return nil, fmt.Errorf("the restore point has format %d, and this gregor reads up to %d", p.Format, pointFormat)
	}
	if err == nil {
		p.Metadata, err = snapshot.Read(lines)
	}
	if err == nil {
		_, err = io.Copy(io.Discard, lines) // zstd verifies its checksum at the end
	}
	if err == nil {
		err = p.validate()
	}
	if err != nil {
		return nil, fmt.Errorf("the restore point is %w: %w", errDamaged, err)
	}
	return p, nil
}

func readPoint(ctx context.Context, store remote.Store, cluster, name string) (*Point, error) {
	path := pointsFolder(cluster) + name
	data, err := remote.ReadAll(ctx, store, path, maxPointBytes)
	if err != nil {
		return nil, err
	}
	p, err := decodePoint(data)
	if err == nil && (p.Name != name || p.image.ClusterID != cluster) {
		err = fmt.Errorf("the restore point is %w: it has the content of %s%s", errDamaged, pointsFolder(p.image.ClusterID), p.Name)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return p, nil
}

func (l Listed) read(ctx context.Context, store remote.Store, cluster string) (*Point, error) {
	return readPoint(ctx, store, cluster, l.Name)
}

// putChecked stores an object and looks it up again, because a broken store may confirm what it has not stored.
func putChecked(ctx context.Context, store remote.Store, name string, parts ...[]byte) error {
	return putPaced(ctx, store, name, func(context.Context, int) error { return nil }, parts...)
}

// putPaced is putChecked for an upload that calls pace for each piece.
func putPaced(ctx context.Context, store remote.Store, name string, pace func(context.Context, int) error, parts ...[]byte) error {
	var size int64
	for _, part := range parts {
		size += int64(len(part))
	}
	if err := store.Put(ctx, name, remote.Bytes(parts...).Paced(func(n int) error { return pace(ctx, n) }), size); err != nil {
		return err
	}
	stored, err := remote.Stat(ctx, store, name)
	if err == nil && stored.Size != size {
		err = fmt.Errorf("the bucket has %d of the %d bytes of %s", stored.Size, size, name)
	}
	return err
}
