package testapi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/adminhttp"
	"github.com/gregor-broker/gregor/metadata"
)

// topic is the body of POST /test/topics, and of its response.
type topic struct {
	Name              string            `json:"name"`
	Partitions        int32             `json:"partitions"`
	ReplicationFactor int16             `json:"replication_factor"`
	Configs           map[string]string `json:"configs,omitempty"`
}

func (api API) postTopic(w http.ResponseWriter, r *http.Request) {
	t := topic{Partitions: -1, ReplicationFactor: -1} // the broker's defaults
	if !read(w, r, &t) {
		return
	}
	if t.Name == "" {
		adminhttp.Refuse(w, http.StatusBadRequest, errors.New(`the topic needs a name, as in {"name": "orders"}`))
		return
	}
	one := kmsg.NewCreateTopicsRequestTopic()
	one.Topic, one.NumPartitions, one.ReplicationFactor = t.Name, t.Partitions, t.ReplicationFactor
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		one.Configs = append(one.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(t.Configs[key])})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics, req.TimeoutMillis = append(req.Topics, one), int32(timeout.Milliseconds())
	var rejection *kerr.Error
	switch err := api.CreateTopics(r.Context(), req); {
	case err == nil:
		if made := api.Controller.Image().Topic(t.Name); made != nil {
			t.Partitions, t.ReplicationFactor = int32(len(made.Partitions)), int16(len(made.Partitions[0].Replicas))
		}
		adminhttp.Reply(w, http.StatusCreated, t)
	case errors.Is(err, kerr.TopicAlreadyExists):
		adminhttp.Refuse(w, http.StatusConflict, err)
	case errors.As(err, &rejection) && !rejection.Retriable:
		adminhttp.Refuse(w, http.StatusBadRequest, err)
	default:
		adminhttp.Refuse(w, http.StatusServiceUnavailable, err)
	}
}

// CreateTopics returns when all brokers know the topics, and all their partitions have leaders.
func (api API) CreateTopics(ctx context.Context, req *kmsg.CreateTopicsRequest) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := api.Create(ctx, req); err != nil || req.ValidateOnly {
		return err
	}
	if err := api.Controller.CatchUp(ctx); err != nil {
		return err
	}
	leaderless := func(p *metadata.Partition) bool { return p.Leader == metadata.NoLeader }
	for _, asked := range req.Topics {
		err := api.Controller.Await(ctx, func(img *metadata.Image) bool {
			t := img.Topic(asked.Topic)
			return t == nil || !slices.ContainsFunc(t.Partitions, leaderless)
		})
		if err != nil {
			return fmt.Errorf("topic %s has a partition without a leader: %w", asked.Topic, err)
		}
	}
	return api.AwaitBrokers(ctx)
}
