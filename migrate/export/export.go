package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"reflect"
	"slices"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/filemode"
	"github.com/gregor-broker/gregor/migrate/export/properties"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
)

// Options describe a node and its export.
type Options struct {
	Config *config.Values
	// Written has the settings as the user wrote them.
	Written map[string]string
	// To has a new directory for each of the node's directories, or one for all. Empty means beside the node's directories.
	To []string
	// Copy forbids hard links.
	Copy bool
	// Reports is the directory with the reports of the nodes.
	Reports string
	// Metadata is a backup that replaces the node's own metadata.
	Metadata string
	Release  Release
	// Without are lost nodes.
	Without []int32
	// Force accepts the obstacles that only a running gregor could remove.
	Force bool
	Out   io.Writer
}

// exporter is one run of a command.
type exporter struct {
	Options
	dirs  []directory
	locks []*os.File
	// running says that gregor holds the locks, which only a dry run accepts.
	running  bool
	copier   transfer.Copier
	progress progress
}

func run(o Options, step func(*exporter) error) error {
	e := &exporter{Options: o, progress: progress{out: o.Out}}
	e.copier.Progress = e.progress.setCopied
	defer e.unlock()
	err := step(e)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w. Run gregor export as root, or as the owner of gregor's files with a directory that this user may write", err)
	}
	return err
}

func (e *exporter) say(format string, args ...any) { fmt.Fprintf(e.Out, format+"\n", args...) }

const gregorStaysStopped = "gregor does not start on this node again unless you run gregor export discard."

func nothingWritten(err error) error { return fmt.Errorf("nothing was written: %w", err) }

// DryRun lists what an export would do and lose, as far as this node knows. gregor may be running.
func DryRun(ctx context.Context, o Options) error {
	return run(o, func(e *exporter) error {
		if err := e.lock(); err != nil && !e.running {
			return err
		}
		e.unlock() // gregor may start meanwhile
		r, err := e.inspect(ctx)
		if err != nil {
			return err
		}
		if err := e.previewCoordinators(r); err != nil {
			return err
		}
		p, err := e.preview(r)
		if err != nil {
			return err
		}
		p.describe(e.Out)
		if err := errors.Join(e.checkOutputs(r), p.check(e.Force)); err != nil {
			return nothingWritten(err)
		}
		e.say("found no obstacle; nothing was written")
		return nil
	})
}

// Single exports a cluster of one node.
func Single(ctx context.Context, o Options) error {
	return run(o, func(e *exporter) error {
		r, preview, err := e.begin(ctx)
		if err != nil {
			return nothingWritten(err)
		}
		if !e.Config.HasRole("controller") || len(preview.nodes) > 1 {
			return nothingWritten(errors.New("the cluster has other nodes. Run gregor export prepare on all nodes, and then gregor export finish"))
		}
		if err := errors.Join(e.checkOutputs(r), preview.check(e.Force)); err != nil {
			return nothingWritten(err)
		}
		if err := e.clone(ctx, r); err != nil {
			return interrupted(err)
		}
		p, err := e.plan([]*report{r})
		if err != nil { // an obstacle that only the recovered logs show
			return errors.Join(nothingWritten(err), e.discardOutputs())
		}
		return e.finish(ctx, p, r)
	})
}

// Prepare is the first step for a node of a cluster.
func Prepare(ctx context.Context, o Options) error {
	return run(o, func(e *exporter) error {
		r, preview, err := e.begin(ctx)
		if err != nil {
			return nothingWritten(err)
		}
		err = errors.Join(e.checkOutputs(r), e.checkReportsDir())
		if !e.Force { // this controller's metadata may be outdated, and Finish checks again
			err = errors.Join(err, preview.check(false))
		}
		if err != nil {
			return nothingWritten(err)
		}
		if err := os.MkdirAll(e.Reports, filemode.PrivateDir); err != nil {
			return nothingWritten(err)
		}
		if err := e.clone(ctx, r); err != nil {
			return interrupted(err)
		}
		if err := e.markSources(r); err != nil {
			return interrupted(err)
		}
		if err := r.write(e.Reports); err != nil {
			return interrupted(err)
		}
		e.say("wrote %s, which can contain credentials", reportFile(e.Reports, r.Node))
		e.say("When %s has the reports of all nodes, run gregor export finish.", e.Reports)
		e.say(gregorStaysStopped)
		return nil
	})
}

// Finish is the second step for a node of a cluster.
func Finish(ctx context.Context, o Options) error {
	return run(o, func(e *exporter) error {
		if err := e.lock(); err != nil {
			return nothingWritten(err)
		}
		reports, err := readReports(e.Reports, e.Without)
		if err != nil {
			return nothingWritten(err)
		}
		own, err := e.resume(reports)
		if err != nil {
			return nothingWritten(err)
		}
		p, err := e.plan(reports)
		if err != nil {
			return nothingWritten(err)
		}
		return e.finish(ctx, p, own)
	})
}

func interrupted(err error) error {
	return fmt.Errorf("the export is unfinished, run it again: %w", err)
}

// begin locks the node, and finds out what is known without a write.
func (e *exporter) begin(ctx context.Context) (*report, *plan, error) {
	if err := e.lock(); err != nil {
		return nil, nil, err
	}
	r, err := e.inspect(ctx)
	if err != nil {
		return nil, nil, err
	}
	p, err := e.preview(r)
	return r, p, err
}

// resume returns the node's own report, if that still describes the node and its outputs.
func (e *exporter) resume(reports []*report) (*report, error) {
	i := slices.IndexFunc(reports, func(r *report) bool { return r.Node == e.Config.NodeID() })
	if i < 0 {
		return nil, fmt.Errorf("%s has no report of node %d, or --without names that node. Run gregor export prepare first", e.Reports, e.Config.NodeID())
	}
	own := reports[i]
	digest, err1 := e.sourceDigest()
	voter, err2 := properties.Voter(e.Config)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	if digest != own.Source || !reflect.DeepEqual(voter, own.Voter) {
		return nil, errors.New("gregor has run since this node's report was written, or its settings have changed. Run gregor export prepare again on all nodes")
	}
	e.dirs = own.Dirs
	return own, e.checkPrepared(own)
}

func (e *exporter) finish(ctx context.Context, p *plan, own *report) error {
	p.describe(e.Out)
	if err := e.checkFinishSpace(p, own); err != nil {
		return interrupted(err)
	}
	if err := e.complete(ctx, p, own); err != nil {
		return interrupted(err)
	}
	if len(p.nodes) > 1 {
		e.say("fingerprint %s: start Kafka only if all nodes have printed this fingerprint", p.fingerprint())
	}
	e.say("done. Start Apache Kafka %s with\n  kafka-server-start.sh %s", e.Release.Name, e.configFile())
	e.say(gregorStaysStopped)
	if p.img.Features()[featureELR] > 0 && e.Release.Features[featureELR] > 0 {
		e.say("When all brokers are in sync, enable eligible leader replicas again:")
		e.say("  kafka-features.sh --bootstrap-server HOST:PORT upgrade --feature %s=1", featureELR)
	}
	return nil
}
