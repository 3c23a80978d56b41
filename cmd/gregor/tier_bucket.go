package main

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/remote/bucketcheck"
)

// usualObjectBytes is the size at which brokers end an object of records.
const usualObjectBytes = 64 << 20

func newTierTest() *cobra.Command {
	cmd := nodeCommand("test", "Try a bucket and its permissions before a cluster relies on it", func(cmd *cobra.Command, v *config.Values) error {
		return testBuckets(cmd, v.String("remote.storage.url"), v.String("bucket.replication.url"))
	})
	withConfiguration := cmd.RunE
	from := cmd.Flags().String("from", "", "the URL of the bucket, as for ls and check")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *from != "" {
			return testBuckets(cmd, *from)
		}
		if strings.Contains(file(args), "://") {
			return testBuckets(cmd, args...)
		}
		return withConfiguration(cmd, args)
	}
	cmd.Use = "test [URL | server.properties]"
	cmd.Long = `Writes, reads, lists and deletes objects below a new prefix, and names what the
bucket does not allow or does differently. Run the command with the brokers'
credentials. It needs no running cluster, and is safe for a bucket that is in use.`
	cmd.Example = "  gregor tier test 's3://backups/kafka?region=eu-west-1'"
	return cmd
}

func testBuckets(cmd *cobra.Command, urls ...string) (failure error) {
	if urls = slices.DeleteFunc(urls, func(url string) bool { return url == "" }); len(urls) == 0 {
		return errors.New("give the URL of a bucket, or a configuration that has remote.storage.url")
	}
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	for _, text := range urls {
		url, err := remote.ParseURL(text)
		if err != nil {
			return err
		}
		store, err := remote.Open(text, nil)
		if err != nil {
			return err
		}
		fmt.Fprintln(cmd.OutOrStdout(), "Testing", url)
		check := bucketcheck.Check{Store: store, URL: url, LargeBytes: usualObjectBytes, Out: cmd.OutOrStdout()}
		switch {
		case check.Run(ctx):
			fmt.Fprintln(cmd.OutOrStdout(), "The bucket works.")
		case ctx.Err() != nil:
			return errors.New("the test was interrupted")
		default:
			failure = errors.Join(failure, fmt.Errorf("%v has failed the test", url))
		}
	}
	return failure
}
