package node

import (
	"errors"
	"fmt"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/node/internal/datadir"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/journal"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// ReplayJournals replays and removes the journals of a stopped node, and returns the log directories that had one. If there is no journal,
// it changes nothing, so a clean shutdown still counts.
func ReplayJournals(v *config.Values, log zerolog.Logger) (replayed []string, err error) {
	files, dirs := vfs.OS{}, new(datadir.Directories)
	if err := storage.CheckFormats(files, v.LogDirs()...); err != nil {
		return nil, err
	}
	if err := dirs.Claim(files, v.LogDirs()); err != nil {
		return nil, err
	}
	defer dirs.Release()
	for _, dir := range v.LogDirs() {
		found := logdir.Look(files, dir)
		hasJournal, err := journal.NeedsReplay(files, dir)
		if err := errors.Join(found.Err, found.Garbled, err); err != nil {
			return nil, err
		}
		// Otherwise a wrong working directory would pass for a node without a journal.
		if !found.Formatted || !found.Ours || found.Unfinished {
			return nil, fmt.Errorf("%s is not a log directory that gregor has used. Mount its disk, or name the right directories with --override log.dirs=DIR", dir)
		}
		if hasJournal {
			replayed, dirs.Cluster = append(replayed, dir), found.ClusterID
		}
	}
	if len(replayed) == 0 {
		return nil, nil
	}
	return replayed, storage.ReplayJournals(storageOptions(Options{Config: v, FS: files, Log: log}, dirs, nil))
}
