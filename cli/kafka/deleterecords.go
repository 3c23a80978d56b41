package kafka

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/jsonfile"
	"github.com/gregor-broker/gregor/internal/textfile"
)

var deleteRecordsTool = tool{
	name:  "kafka-delete-records",
	does:  "Delete the oldest records of partitions",
	about: "This tool helps to delete records of the given partitions down to the specified offset.",
	options: []option{
		{name: "bootstrap-server", value: "host:port", about: "REQUIRED: the bootstrap servers."},
		{name: "command-config", value: "file", about: "Properties of the client."},
		{name: "offset-json-file", value: "file", about: `REQUIRED: {"partitions": [{"topic": "orders", "partition": 1, "offset": 10}], "version": 1}`},
	},
	run:    runDeleteRecords,
	failed: topicsFailed,
}

const operationFailed = "org.apache.kafka.tools.AdminOperationException"

func runDeleteRecords(ctx context.Context, c *call) error {
	if err := c.required("bootstrap-server", "offset-json-file"); err != nil {
		return err
	}
	file, err := c.text("offset-json-file")
	if err != nil {
		return err
	}
	text, err := textfile.Bytes(file)
	if err != nil {
		return err
	}
	offsets, err := readOffsets(text)
	if err != nil {
		return err
	}
	admin, end, err := c.admin(ctx, 0)
	if err != nil {
		return err
	}
	defer end()
	before := map[cli.TopicPartition]int64{}
	for _, o := range offsets {
		before[o.TopicPartition] = o.offset
	}
	fmt.Fprintln(c.Out, "Executing records delete operation")
	deletions, err := requests.Purge(ctx, admin, before, 30*time.Second)
	if err != nil {
		return err
	}
	fmt.Fprintln(c.Out, "Records delete operation completed:")
	for _, d := range deletions {
		result := fmt.Sprintf("low_watermark: %d", d.Start)
		if d.Err != nil {
			result = "error: " + thrown(d.Err)
			c.incomplete.Store(true)
		}
		fmt.Fprintf(c.Out, "partition: %s\t%s\n", d.TopicPartition, result)
	}
	return nil
}

type offsetOf struct {
	cli.TopicPartition
	offset int64
}

func readOffsets(text []byte) ([]offsetOf, error) {
	var file struct {
		Version    *int
		Partitions *[]struct {
			Topic     *string
			Partition *int32
			Offset    *int64
		}
	}
	if err := jsonfile.Decode(text, &file); err != nil {
		return nil, &invalidJSON{err}
	}
	switch {
	case file.Version != nil && *file.Version != 1:
		return nil, &exception{operationFailed, fmt.Sprintf("Not supported version field value %d", *file.Version)}
	case file.Partitions == nil:
		return nil, &exception{operationFailed, "Missing partitions field"}
	}
	var out []offsetOf
	for i, p := range *file.Partitions {
		if p.Topic == nil || p.Partition == nil || p.Offset == nil {
			return nil, &exception{operationFailed, fmt.Sprintf("Entry %d of partitions needs topic, partition and offset", i+1)}
		}
		out = append(out, offsetOf{cli.TopicPartition{Topic: *p.Topic, Partition: *p.Partition}, *p.Offset})
	}
	slices.SortFunc(out, func(a, b offsetOf) int { return a.Compare(b.TopicPartition) })
	for i := range len(out) - 1 {
		if out[i].TopicPartition == out[i+1].TopicPartition {
			return nil, &exception{"org.apache.kafka.tools.AdminCommandFailedException", fmt.Sprintf("Offset json file contains duplicate topic partitions: %s", out[i].TopicPartition)}
		}
	}
	return out, nil
}
