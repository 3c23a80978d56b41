package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
)

// chartRestore is a restore that runs each time a pod starts, for as long as the chart's values ask for it.
type chartRestore struct {
	bucketRestore
	node    int32
	brokers []int32
}

func newChartRestoreCommand() *cobra.Command {
	var r chartRestore
	cmd := nodeCommand("chart-restore --node ID --at TIME", "Restore from remote.storage.url once, if no controller has data", r.runOnce)
	cmd.Long = `The Helm chart runs this before a node starts. It restores only on the controller in --node, and only when all
controllers have said that they have no data. Otherwise it changes nothing, and does not use the bucket.`
	r.register(cmd)
	cmd.Flags().Int32Var(&r.node, "node", 0, "the id of the controller that restores")
	cmd.Flags().Int32SliceVar(&r.brokers, "brokers", nil, "the ids of all brokers")
	cmd.MarkFlagsOneRequired("at")
	return cmd
}

func (r *chartRestore) runOnce(cmd *cobra.Command, v *config.Values) error {
	out := cmd.OutOrStdout()
	if v.NodeID() != r.node {
		_, err := fmt.Fprintf(out, "Nothing is restored here: node %d does that.\n", r.node)
		return err
	}
	empty, err := awaitEmptyCluster(cmd.Context(), out, func() (node.ClusterData, error) { return node.LookForClusterData(cmd.Context(), v) })
	if !empty {
		return err
	}
	url := v.String("remote.storage.url")
	if err := r.checkNotRepeated(cmd, url); err != nil {
		return err
	}
	done, err := r.run(cmd, v, url, r.brokers)
	if err == nil {
		_, err = fmt.Fprintf(out, "Restored the metadata. No node serves before these brokers have started: %v\n", done.Brokers)
	}
	return err
}

// awaitEmptyCluster waits until it is known whether any controller has data. A silent controller may be the one that has.
func awaitEmptyCluster(ctx context.Context, out io.Writer, look func() (node.ClusterData, error)) (empty bool, _ error) {
	for told := []string(nil); ; {
		data, err := look()
		switch {
		case err != nil:
			return false, err
		case data.Own:
			_, err = fmt.Fprintln(out, "Nothing is restored: this node has data.")
			return false, err
		case data.HaveData:
			_, err = fmt.Fprintln(out, "Nothing is restored: another controller has metadata.")
			return false, err
		case len(data.Silent) == 0:
			return true, nil
		case !slices.Equal(told, data.Silent):
			told = data.Silent
			fmt.Fprintln(out, "Waiting for these controllers to say whether they have metadata:", strings.Join(told, ", "))
		}
		if err := backoff.Sleep(ctx, chartAskPause); err != nil {
			return false, err
		}
	}
}

// checkNotRepeated keeps forgotten values from taking a cluster back to an old state after it has lost its volumes again. The bucket
// is the only place that outlives the volumes: the restore points of a restored cluster name the one from which it was restored.
func (r *chartRestore) checkNotRepeated(cmd *cobra.Command, url string) error {
	wanted, bucket, err := r.choose(cmd, url)
	if err != nil || r.drill {
		return err
	}
	if at, ok := text.ParseTimeWithZone(r.at); !ok || at.After(time.Now()) {
		return fmt.Errorf("--at %s is in the future, so it would select another restore point each time", r.at)
	}
	newest, err := node.ChooseRestorePoint(cmd.Context(), bucket, r.cluster, time.Time{})
	if err != nil {
		return fmt.Errorf("cannot check whether this restore was done before: %w", err)
	}
	last, err := metadata.ReadRestore(newest.Metadata.KVs)
	if err == nil && last.Source.Point == wanted.Name {
		err = fmt.Errorf("the restore point of %s was already restored, and the restored cluster has written restore points up to %s: "+
			"set restore.at to the time that you want now", timeOfPoint(wanted.Time), timeOfPoint(newest.Time))
	}
	return err
}
