package export

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// report is what the other nodes need to know about a node.
type report struct {
	// ID is random, and ties the report to the outputs of one run of Prepare.
	ID string
	// Source is a digest of gregor's files.
	Source string
	// PreparedMs is the time of the report.
	PreparedMs         int64
	Cluster            string
	Node               int32
	Broker, Controller bool
	Voter              *config.Voter
	TopicDefaults      map[string]string
	Dirs               []directory
	Stamp              storage.Stamp
	Metadata           storedMetadata
	Replicas           []*replica
}

// directory is one of the node's directories.
type directory struct {
	From, To string
	// HasLogs is set for log.dirs, and HasMetadata for the directory that gets Kafka's metadata.
	HasLogs, HasMetadata bool

	// logs has the files of each log in From.
	logs map[storage.TopicPartition][]vfs.Info
}

// replica is a recovered log.
type replica struct {
	storage.TopicPartition
	TopicID metadata.ID
	// Dir is an index into report.Dirs.
	Dir                                int
	Start, Cleaned, HighWatermark, End int64
	Epochs                             []storage.EpochStart
	// OpenProducers have a transaction without a marker.
	OpenProducers []int64
	Coordinator   logstate.State
	// Damage says why a coordinator's log cannot be read. The plan leaves such a replica out.
	Damage string

	// keptBelow is the offset below which no clean election in Kafka truncates the log. Only the plan knows it.
	keptBelow int64
}

// A report's file is a gob inside gzip, whose checksum shows an incomplete copy.
const (
	reportFormat = "gregor export report, format 1"
	reportSuffix = ".report"
)

func reportFile(dir string, node int32) string {
	return filepath.Join(dir, fmt.Sprint("node-", node, reportSuffix))
}

func (r *report) write(dir string) error {
	var data bytes.Buffer
	z := gzip.NewWriter(&data)
	z.Comment = reportFormat
	if err := errors.Join(gob.NewEncoder(z).Encode(r), z.Close()); err != nil {
		return err
	}
	return writePrivate(reportFile(dir, r.Node), data.Bytes())
}

func readReport(name string) (*report, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil || z.Comment != reportFormat {
		return nil, fmt.Errorf("%s is not a report of this version of gregor export", name)
	}
	r := new(report)
	if err = gob.NewDecoder(z).Decode(r); err == nil {
		_, err = io.Copy(io.Discard, z) // the checksum comes last
	}
	if err != nil {
		return nil, fmt.Errorf("%s is damaged, so copy it again: %w", name, err)
	}
	return r, nil
}

// readReports returns the reports in a directory, ordered by node.
func readReports(dir string, without []int32) ([]*report, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("the reports of gregor export prepare: %w", err)
	}
	byNode := map[int32]*report{}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), reportSuffix) || strings.HasPrefix(entry.Name(), ".") {
			continue
		}
		r, err := readReport(filepath.Join(dir, entry.Name()))
		if err != nil {
			return nil, err
		}
		if other := byNode[r.Node]; other != nil && other.ID != r.ID {
			return nil, fmt.Errorf("%s has two different reports of node %d. Remove the older report", dir, r.Node)
		}
		if !slices.Contains(without, r.Node) {
			byNode[r.Node] = r
		}
	}
	return slices.SortedFunc(maps.Values(byNode), func(a, b *report) int { return cmp.Compare(a.Node, b.Node) }), nil
}

// checkReportsDir keeps the reports out of the log directories, where a broker would find them.
func (e *exporter) checkReportsDir() error {
	for _, d := range e.dirs {
		if isInside(e.Reports, d.From) || isInside(e.Reports, d.To) {
			return fmt.Errorf("--reports must be outside of %s and %s", d.From, d.To)
		}
	}
	return nil
}
