package requests

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	// NewTopic is a topic to create. -1 as its number of partitions or replicas stands for the broker's default.
	NewTopic = kmsg.CreateTopicsRequestTopic
	// Growth is a topic with its new total number of partitions.
	Growth = kmsg.CreatePartitionsRequestTopic
)

// CreateTopics returns a result for each topic, and what the broker says of the topics that it has created.
func CreateTopics(ctx context.Context, c Client, timeout time.Duration, topics ...NewTopic) (changes []Change, created []kmsg.CreateTopicsResponseTopic, _ error) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis, req.Topics = 7, int32(timeout.Milliseconds()), topics
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	for _, t := range resp.Topics {
		changes = append(changes, Change{t.Topic, result(c, t.ErrorCode, t.ErrorMessage)})
		if t.ErrorCode == 0 {
			created = append(created, t)
		}
	}
	return withOmitted(changes, namesOf(topics, func(t NewTopic) string { return t.Topic })), created, nil
}

// DeleteTopics returns a result for each topic.
func DeleteTopics(ctx context.Context, c Client, timeout time.Duration, names ...string) (changes []Change, _ error) {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Version, req.TimeoutMillis, req.TopicNames = 5, int32(timeout.Milliseconds()), names
	for _, name := range names { // from version 6 on
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		changes = append(changes, Change{orEmpty(t.Topic), result(c, t.ErrorCode, t.ErrorMessage)})
	}
	return withOmitted(changes, names), nil
}

// AddPartitions returns a result for each topic.
func AddPartitions(ctx context.Context, c Client, timeout time.Duration, validateOnly bool, topics ...Growth) (changes []Change, _ error) {
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Version, req.TimeoutMillis, req.ValidateOnly, req.Topics = 3, int32(timeout.Milliseconds()), validateOnly, topics
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		changes = append(changes, Change{t.Topic, result(c, t.ErrorCode, t.ErrorMessage)})
	}
	return withOmitted(changes, namesOf(topics, func(t Growth) string { return t.Topic })), nil
}
