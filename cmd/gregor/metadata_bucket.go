package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/remote"
)

// isBucket tells the URL of a bucket from the path of a file.
func isBucket(from string) bool { return strings.Contains(from, "://") }

// pointFlags select a restore point in a bucket.
type pointFlags struct {
	cluster, at, point string
}

func (f *pointFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.cluster, "cluster", "", "the cluster id, if the bucket has several clusters")
	cmd.Flags().StringVar(&f.at, "at", "", "use the last restore point up to this time, such as 2026-12-24T17:30:00Z")
	cmd.Flags().StringVar(&f.point, "point", "", "use the restore point with this name, even if some partitions are behind in it")
	cmd.MarkFlagsMutuallyExclusive("at", "point")
}

// onlyForBuckets rejects flags that mean nothing for a file, and the directory of a bucket in the place of its URL.
func onlyForBuckets(cmd *cobra.Command, from string) error {
	if points, _ := fs.Glob(os.DirFS(from), "*/points"); len(points) > 0 { // the pattern is valid
		return fmt.Errorf("%s is the directory of a bucket: give its URL, which is file:// and the absolute path", from)
	}
	for _, name := range []string{"cluster", "at", "point", "drill", "take-over", "skip-missing"} {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s needs the URL of a bucket in --from", name)
		}
	}
	return nil
}

func (f *pointFlags) choose(cmd *cobra.Command, url string) (*node.RestorePoint, remote.Store, error) {
	var at time.Time
	if cmd.Flags().Changed("at") {
		var ok bool
		if at, ok = text.ParseTimeWithZone(f.at); !ok {
			return nil, nil, fmt.Errorf("--at %q is not a time with a zone, such as 2026-12-24T17:30:00Z or 2026-12-24T18:30:00+01:00", f.at)
		}
	}
	bucket, err := remote.Open(url, nil)
	if err != nil {
		return nil, nil, err
	}
	if cmd.Flags().Changed("point") {
		point, err := node.NamedRestorePoint(cmd.Context(), bucket, f.cluster, f.point)
		return point, bucket, err
	}
	point, err := node.ChooseRestorePoint(cmd.Context(), bucket, f.cluster, at)
	return point, bucket, err
}

// printBucketStatus describes the restore point that a restore would use, for each cluster in a bucket.
func printBucketStatus(cmd *cobra.Command, url string, flags pointFlags) error {
	clusters := []string{flags.cluster}
	if flags.cluster == "" {
		bucket, err := remote.Open(url, nil)
		if err == nil {
			clusters, err = node.BucketClusters(cmd.Context(), bucket)
		}
		if err != nil {
			return err
		}
		if len(clusters) == 0 {
			return errors.New("the bucket has no restore point")
		}
	}
	for i, cluster := range clusters {
		flags.cluster = cluster
		point, _, err := flags.choose(cmd, url)
		if err != nil {
			return fmt.Errorf("cluster %s: %w", cluster, err)
		}
		w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
		if i > 0 {
			fmt.Fprintln(w)
		}
		if err := errors.Join(printContent(w, point.Metadata), printPoint(w, point), w.Flush()); err != nil {
			return err
		}
	}
	return nil
}

const withoutRecords = "warning: no broker had remote.backup.enable=true, so the restore point has records only of tiered topics."

// shownBehind limits the partitions that a summary names. gregor tier ls has all.
const shownBehind = 10

func printPoint(w io.Writer, p *node.RestorePoint) error {
	records := "of all topics"
	if leftOut := p.LeftOut(); len(leftOut) > 0 {
		records += fmt.Sprintf(", except those that remote.log.copy.disable=true keeps out of the bucket: %q", leftOut)
	}
	if !p.Records {
		records = "only the copied part of tiered topics, because remote.backup.enable was not set"
	}
	fmt.Fprintf(w, "restore points\t%d, from %s to %s\n", len(p.All), timeOfPoint(p.Oldest), timeOfPoint(p.Newest))
	_, err := fmt.Fprintf(w, "restore point\t%s (%s)\nrecords\t%s\n", timeOfPoint(p.Time), p.Name, records)
	fmt.Fprintf(w, "brings back\t%s\n", p.Summary())
	for _, line := range p.PassedOver() {
		fmt.Fprintf(w, "passed over\t%s\n", line)
	}
	behind := p.Behind()
	for _, line := range behind[:min(len(behind), shownBehind)] {
		fmt.Fprintf(w, "behind\t%s\n", quotedIfOdd(line))
	}
	if len(behind) > shownBehind {
		fmt.Fprintf(w, "behind\t%d more partitions; gregor tier ls lists them\n", len(behind)-shownBehind)
	}
	return err
}

func timeOfPoint(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// bucketRestore has the flags of a restore from a bucket.
type bucketRestore struct {
	pointFlags
	drill, takeOver bool
	skipMissing     []string
}

func (f *bucketRestore) register(cmd *cobra.Command) {
	f.pointFlags.register(cmd)
	cmd.Flags().BoolVar(&f.drill, "drill", false, "try the restore: the restored cluster never writes to the bucket")
	cmd.Flags().BoolVar(&f.takeOver, "take-over", false, "replace a cluster that may still be running: that cluster stops writing to the bucket")
	cmd.Flags().StringSliceVar(&f.skipMissing, "skip-missing", nil, "restore these topics, or * for all, without the records that the bucket has lost")
	cmd.MarkFlagsMutuallyExclusive("drill", "take-over")
}

func (f *bucketRestore) run(cmd *cobra.Command, v *config.Values, url string, brokers []int32) (node.Restored, error) {
	point, bucket, err := f.choose(cmd, url)
	if err == nil && len(f.skipMissing) > 0 {
		err = f.findMissing(cmd, point, bucket)
	}
	if err != nil {
		return node.Restored{}, err
	}
	claim := node.ContinueInBucket
	if f.drill {
		claim = node.DrillFromBucket
	} else if f.takeOver {
		claim = node.TakeBucketOver
	}
	done, err := node.RestoreFromPoint(cmd.Context(), v, point, claim, brokers)
	if err != nil {
		return done, err
	}
	w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
	err = errors.Join(printPoint(w, point), w.Flush())
	if point.Records {
		fmt.Fprintln(cmd.OutOrStdout(), "When the brokers start, they load their records from the bucket. Their logs show the progress.")
	} else {
		fmt.Fprintln(cmd.ErrOrStderr(), withoutRecords+" The others stay offline unless their logs survived; --at selects an earlier restore point.")
	}
	f.warnOfBrokers(cmd.ErrOrStderr(), point.Image(), done)
	if f.at != "" || f.point != "" {
		fmt.Fprintln(cmd.OutOrStdout(), "A broker keeps the logs that it has, with all that was written or deleted since. To go back in time, use empty log directories.")
	}
	printSecrets(cmd.OutOrStdout(), point)
	return done, err
}

func (f *bucketRestore) findMissing(cmd *cobra.Command, point *node.RestorePoint, bucket remote.Store) error {
	fmt.Fprintln(cmd.OutOrStdout(), "Reading the records of the topics in --skip-missing, to find the missing offsets.")
	lines, err := point.SkipMissing(cmd.Context(), bucket, f.skipMissing)
	if err != nil {
		return fmt.Errorf("--skip-missing: %w", err)
	}
	for _, line := range lines {
		fmt.Fprintln(cmd.OutOrStdout(), "missing:", quotedIfOdd(line))
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "The restore leaves out %d ranges of missing offsets.\n", len(lines))
	return err
}

func (f *bucketRestore) warnOfBrokers(w io.Writer, img *metadata.Image, done node.Restored) {
	if done.Unlisted {
		fmt.Fprintf(w, "warning: this node's id is not among the brokers %v, for which the restore waits. "+
			"If the brokers have new ids, restore again and name all of them in --brokers.\n", done.Brokers)
	}
	if f.drill || !slices.ContainsFunc(img.Brokers(), func(b *metadata.Broker) bool { return !slices.Contains(done.Brokers, b.ID) }) {
		return
	}
	fmt.Fprintf(w, "warning: the restore leaves out some of the cluster's brokers, and puts their replicas on the brokers %v.\n", done.Brokers)
	for _, t := range img.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return len(p.Replicas)-len(p.Adding) > len(done.Brokers) }) {
			fmt.Fprintln(w, fewerReplicas)
			return
		}
	}
}

const fewerReplicas = `Some partitions get fewer replicas than they had. A partition with fewer replicas than min.insync.replicas is not usable until you
lower that setting for the brokers and for each topic that has its own, such as __transaction_state, __share_group_state and _schemas,
or add replicas. The balancer adds none while log.deletion.paused is set.`

// printStepsAfterBucket prints what is left to do after a restore from a bucket.
func printStepsAfterBucket(w io.Writer, done node.Restored) error {
	steps := []string{"Start this node."}
	if !done.OnlyCopy {
		steps = []string{"If another controller's disk has survived, run gregor metadata set-aside there.", startControllers(done)}
	}
	steps = append(steps,
		fmt.Sprintf("Start the brokers. None serves before these have started: %v", done.Brokers),
		"Check the settings of topics, and the retention in the nodes' configuration. Then resume retention and compaction:\n     "+resumeDeletion,
		"Delete the state.dir of each Kafka Streams application, and restart all applications.")
	return printSteps(w, steps)
}

const afterDrill = `Restored the metadata for a drill, which never writes to the bucket. Leave the real cluster as it is. Next:
  1. %s
  2. Start the drill's brokers. None serves before these have started: %v
The drill loses tiered records when the real cluster deletes their objects. For a lasting clone, restore from a copy of the bucket.
`
