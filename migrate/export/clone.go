package export

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/filemode"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/journal"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// clone fills the outputs with the recovered logs, and completes the report.
func (e *exporter) clone(ctx context.Context, r *report) error {
	if err := e.beginOutputs(); err != nil {
		return err
	}
	if r.Broker {
		if err := e.cloneLogs(ctx, r); err != nil {
			return errors.Join(err, e.discardOutputs()) // a repetition begins again anyway
		}
	}
	if err := e.finishOutputs(); err != nil {
		return err
	}
	return e.mark(r.ID)
}

func (e *exporter) cloneLogs(ctx context.Context, r *report) error {
	e.progress.begin("cloning", len(r.Replicas))
	var clones []string
	for _, d := range e.dirs {
		if !d.HasLogs {
			continue
		}
		if err := e.cloneDirectory(ctx, d); err != nil {
			return err
		}
		clones = append(clones, d.work())
	}
	e.progress.begin("recovering", len(r.Replicas))
	if err := e.recoverLogs(ctx, r, clones); err != nil {
		return err
	}
	for _, l := range r.Replicas {
		if err := errors.Join(ctx.Err(), e.takeLog(l)); err != nil {
			return err
		}
		e.progress.advance()
	}
	return nil
}

// readByRecovery matches the files of a log directory that describe its logs.
var readByRecovery = regexp.MustCompile(`^(meta\.properties|\.kafka_cleanshutdown|gregor\.stamp|gregor\.log-starts|.*-offset-checkpoint)$`)

func (e *exporter) cloneDirectory(ctx context.Context, d directory) error {
	files, err := vfs.OS{}.List(d.From)
	if err != nil {
		return err
	}
	journal, err := journal.FilesInUse(vfs.OS{}, d.From)
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f vfs.Info) bool {
		return !readByRecovery.MatchString(f.Name) && !slices.Contains(journal, f.Name)
	})
	if err := e.cloneFiles(ctx, d.From, d.work(), files); err != nil {
		return err
	}
	for tp, files := range d.logs {
		if err := e.cloneFiles(ctx, filepath.Join(d.From, tp.String()), filepath.Join(d.work(), tp.String()), files); err != nil {
			return err
		}
		e.progress.advance()
	}
	return nil
}

// cloneFiles links all segments. Recovery copies a linked segment before it cuts it or appends the journal's records, and completeLog
// copies those that Kafka could change.
func (e *exporter) cloneFiles(ctx context.Context, from, to string, files []vfs.Info) error {
	if err := os.Mkdir(to, filemode.Dir); err != nil {
		return err
	}
	links := e.links(from, to)
	for _, f := range files {
		source, target := filepath.Join(from, f.Name), filepath.Join(to, f.Name)
		if links && linkable(f) {
			if err := os.Link(source, target); err != nil {
				return fmt.Errorf("%w (--copy needs no hard links)", err)
			}
		} else if err := e.copier.Copy(ctx, source, target); err != nil {
			return err
		}
	}
	return nil
}

func (e *exporter) links(from, to string) bool { return !e.Copy && transfer.SameMount(from, to) }

// linkable requires a file system that counts links, because the count tells later which files are shared.
func linkable(f vfs.Info) bool {
	return strings.HasSuffix(f.Name, ".log") && f.Size > 0 && !f.Link && f.Links > 0
}

// openLogs does not sync, because finishOutputs syncs all files at once.
func (e *exporter) openLogs(cluster string, dirs ...string) (*storage.Manager, error) {
	console := zerolog.ConsoleWriter{Out: zerolog.SyncWriter(e.Out), NoColor: true, PartsExclude: []string{zerolog.TimestampFieldName}}
	return storage.Open(storage.Options{
		FS: vfs.Volatile{FS: vfs.OS{}}, Dirs: dirs, NodeID: e.Config.NodeID(), ClusterID: cluster, BrokerEpoch: -1,
		ProducerIDExpirationMs: math.MaxInt64, // Kafka expires producers by its own setting
		Log:                    zerolog.New(console).Level(zerolog.WarnLevel),
	})
}

func (e *exporter) recoverLogs(ctx context.Context, r *report, clones []string) error {
	m, err := e.openLogs(r.Cluster, clones...)
	if err != nil {
		return err
	}
	r.Stamp, r.Replicas = m.Stamp(), nil
	for _, l := range m.Logs() {
		found := &replica{
			TopicPartition: l.TopicPartition(), TopicID: metadata.ID(l.ID()), Dir: slices.Index(clones, l.Dir()),
			Start: l.LogStartOffset(), Cleaned: l.CleanedBelow(), HighWatermark: l.HighWatermark(),
		}
		found.End, found.Epochs = l.RecordEpochs(math.MaxInt)
		for _, t := range l.OpenTransactions() {
			found.OpenProducers = append(found.OpenProducers, t.ProducerID)
		}
		r.Replicas = append(r.Replicas, found)
	}
	return m.Close(ctx) // it also fails if a directory could not be loaded
}

// takeLog moves a recovered log out of the clone. Of a coordinator's log it only reads the live records.
func (e *exporter) takeLog(l *replica) (err error) {
	d := e.dirs[l.Dir]
	if metadata.IsInternal(l.Topic) {
		l.Coordinator, err = readCoordinator(filepath.Join(d.work(), l.String()), l.Topic)
		return l.noteDamage(err)
	}
	return os.Rename(filepath.Join(d.work(), l.String()), filepath.Join(d.To, l.String()))
}
