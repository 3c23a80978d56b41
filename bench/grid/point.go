// Package grid has the logic of the benchmark's grid: which loads are measured, what gregor aims for at each, and how the results are
// ranked, tabulated and plotted. It starts no process and reads no clock.
package grid

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The producers' libraries.
const (
	Java       = "java"
	Librdkafka = "librdkafka"
	Franz      = "franz-go"
)

// Clients are all libraries of the grid.
var Clients = []string{Java, Librdkafka, Franz}

// The disks on which gregor is measured.
const (
	Modelled = "modelled"
	Own      = "own"
)

// AcksAll is acks=all as the protocol and all three libraries write it.
const AcksAll = -1

// Load is what a producer offers, and to how many brokers. Each broker has a replica of each partition.
type Load struct {
	Client string
	// Rate is in MB/s of record values, where a MB is 10^6 bytes.
	Rate        float64
	Partitions  int
	RecordBytes int
	Brokers     int
	Acks        int
	// SegmentMiB is the topic's segment.bytes, or 0 for the default.
	SegmentMiB int
	// AtLeast is the least length of gregor's turn.
	AtLeast time.Duration
}

// Point is a load on a disk.
type Point struct {
	Load
	Disk string
}

// Records is the offered number of records per second.
func (l Load) Records() int { return max(int(math.Round(l.Rate*1e6/float64(l.RecordBytes))), 1) }

// String returns the form that Parse reads, such as "java,40MB/s,200p,1KB,1b,modelled".
func (p Point) String() string {
	size := fmt.Sprintf("%dB", p.RecordBytes)
	if p.RecordBytes >= 1000 {
		size = fmt.Sprintf("%gKB", float64(p.RecordBytes)/1000)
	}
	s := fmt.Sprintf("%s,%gMB/s,%dp,%s,%db,%s", p.Client, p.Rate, p.Partitions, size, p.Brokers, p.Disk)
	if p.Acks != AcksAll {
		s += fmt.Sprintf(",acks=%d", p.Acks)
	}
	if p.SegmentMiB > 0 {
		s += fmt.Sprintf(",segment=%dMiB", p.SegmentMiB)
	}
	if p.AtLeast > 0 {
		s += fmt.Sprintf(",%gs", p.AtLeast.Seconds())
	}
	return s
}

// Parse reads points that are separated by spaces or semicolons. The fields of a point may have any order. A point needs a rate, partitions
// and a record size. Its other fields default to "java,1b,modelled,acks=all", and a point that names both disks stands for two points.
func Parse(text string) ([]Point, error) {
	var points []Point
	for spec := range strings.FieldsSeq(strings.ReplaceAll(text, ";", " ")) {
		l, disks := Load{Client: Java, Brokers: 1, Acks: AcksAll}, []string(nil)
		for field := range strings.SplitSeq(spec, ",") {
			if field == Modelled || field == Own {
				disks = append(disks, field)
			} else if !l.set(field) {
				return nil, fmt.Errorf("point %s: invalid field %q; an example is java,40MB/s,200p,1KB,1b,modelled,acks=all,segment=16MiB,10s", spec, field)
			}
		}
		if l.Rate == 0 || l.Partitions == 0 || l.RecordBytes == 0 {
			return nil, fmt.Errorf("point %s needs a rate, partitions and a record size, such as 40MB/s,200p,1KB", spec)
		}
		if disks == nil {
			disks = []string{Modelled}
		}
		for _, disk := range disks {
			points = append(points, Point{l, disk})
		}
	}
	if points == nil {
		return nil, errors.New("no point is given")
	}
	return points, nil
}

// set reports whether a field is valid.
func (l *Load) set(field string) bool {
	var n float64
	between := func(prefix, unit string, least, most float64) bool {
		rest, hasPrefix := strings.CutPrefix(field, prefix)
		digits, hasUnit := strings.CutSuffix(rest, unit)
		var err error
		n, err = strconv.ParseFloat(digits, 64)
		return hasPrefix && hasUnit && err == nil && least <= n && n <= most
	}
	switch {
	case slices.Contains(Clients, field):
		l.Client = field
	case field == "acks=all":
		l.Acks = AcksAll
	case field == "acks=1":
		l.Acks = 1
	case field == "1b", field == "3b":
		l.Brokers = int(field[0] - '0')
	case between("", "MB/s", 0.001, 1000):
		l.Rate = n
	case between("", "p", 1, 10_000): // Kafka creates no larger topic in one request
		l.Partitions = int(n)
	case between("", "KB", 1, 900): // the clients' default limit is 1 MB
		l.RecordBytes = int(math.Round(n * 1000))
	case between("", "B", 1, 900_000):
		l.RecordBytes = int(n)
	case between("segment=", "MiB", 1, 1024):
		l.SegmentMiB = int(n)
	case between("", "s", 0.001, 3600):
		l.AtLeast = time.Duration(math.Round(n*1000)) * time.Millisecond
	default:
		return false
	}
	return true
}
