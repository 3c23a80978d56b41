package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/filemode"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Target is the configuration of gregor.
type Target struct {
	Config *config.Values
	// File is where Text is written, which describes it.
	File string
	Text []byte
	Mode os.FileMode
}

// Carry creates the new directories, which target names. progress receives the number of bytes copied. If
// Carry ends early, the next call starts again from the beginning.
func (p *Plan) Carry(ctx context.Context, target Target, progress func(copied int64)) error {
	var from []*logdir.Foreign
	var to []string
	for i := range p.Moves {
		m := &p.Moves[i]
		if m.Logs == nil && !p.controls() {
			continue
		}
		if err := logdir.BeginImport(vfs.OS{}, m.To); err != nil {
			return err
		}
		if m.Logs != nil {
			from, to = append(from, m.Logs), append(to, m.To)
		}
	}
	c := &transfer.Copier{Progress: progress}
	for i := range p.Moves {
		if p.Moves[i].Logs == nil {
			continue
		}
		for _, l := range p.Moves[i].Logs.Logs {
			if err := carryLog(ctx, c, &p.Moves[i], &l); err != nil {
				return err
			}
		}
	}
	for _, dir := range to {
		if err := node.KeepKafkaOut(dir); err != nil {
			return err
		}
		if err := transfer.SyncAll(dir); err != nil {
			return fmt.Errorf("sync %s: %w", dir, err)
		}
	}
	if p.controls() {
		if err := node.Bequeath(target.Config, p.ClusterID, p.State); err != nil {
			return err
		}
	}
	for _, m := range p.Moves {
		if m.Logs == nil && p.controls() {
			if err := logdir.EndImport(vfs.OS{}, m.To); err != nil {
				return err
			}
		}
	}
	if err := os.WriteFile(target.File, target.Text, target.Mode); err != nil {
		return err
	}
	return errors.Join(logdir.FinishImport(vfs.OS{}, from, to, logdir.Identity{ClusterID: p.ClusterID, NodeID: p.NodeID}, p.epoch), p.own())
}

func carryLog(ctx context.Context, c *transfer.Copier, m *Move, l *logdir.ForeignLog) error {
	from, to := filepath.Join(m.From, l.String()), filepath.Join(m.To, l.String())
	if err := os.Mkdir(to, filemode.Dir); err != nil {
		return err
	}
	for _, f := range l.Files {
		if err := ctx.Err(); err != nil {
			return err
		}
		source, target := filepath.Join(from, f.Name), filepath.Join(to, f.Name)
		if f.Sealed && !f.Link && m.linkable(l) {
			err := os.Link(source, target)
			if err == nil {
				continue
			}
			return fmt.Errorf("%w. The file system or the user's permissions do not allow it; gregor import as the user of Kafka, or --to another file system, which copies", err)
		}
		if err := c.Copy(ctx, source, target); err != nil {
			return err
		}
	}
	return nil
}

// own gives what was made to the user whose Kafka's directories are, if this is root. Files that Kafka has too stay as they are.
func (p *Plan) own() error {
	for _, m := range p.Moves {
		if err := transfer.Own(m.To, m.From); err != nil {
			return err
		}
	}
	return nil
}
