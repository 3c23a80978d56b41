// Package schemastopic corrects the settings of the schema registry's topic.
package schemastopic

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
)

// Maintain corrects the settings of the registry's topic while this broker leads it, until ctx ends. The controller
// guards requests, but the topic can also come from an import, a restore, a link or an older release, and can gain replicas.
func Maintain(ctx context.Context, cluster *controller.Controller, broker int32, v *config.Values, log zerolog.Logger) {
	due := func(img *metadata.Image) bool { return len(corrections(broker, v, img)) > 0 }
	pause := backoff.Backoff{First: time.Second, Longest: time.Minute}
	for cluster.Await(ctx, due) == nil {
		// One request for each setting, so that a rejected setting does not hold back the other.
		for _, op := range corrections(broker, v, cluster.Image()) {
			r := cluster.AlterConfigs(ctx, []metadata.ConfigAlteration{{
				Resource: metadata.ConfigResource{Type: metadata.ConfigTopic, Name: metadata.SchemasTopic}, Ops: []metadata.ConfigOp{op},
			}}, false)[0]
			if r.Err == nil {
				log.Info().Str("topic", metadata.SchemasTopic).Str(op.Key, *op.Value).Msg("changed a setting of the schema registry's topic, so that no schema is lost")
			} else if ctx.Err() == nil {
				log.Warn().Err(r.Err).Str("reason", r.Message).Str("topic", metadata.SchemasTopic).Str(op.Key, *op.Value).
					Msg(failure(op, cluster.Image().Topic(metadata.SchemasTopic)))
			}
		}
		if due(cluster.Image()) && pause.Wait(ctx) != nil {
			return
		}
	}
}

func failure(op metadata.ConfigOp, t *metadata.Topic) string {
	if op.Key == "cleanup.policy" && t != nil && text.IsTrue(t.Configs["remote.storage.enable"]) {
		return "the schema registry's topic cannot be compacted while it has remote.storage.enable=true; no schema expires meanwhile; " +
			"turning that setting off deletes the schemas that are only in the bucket: see docs/schema-registry.md"
	}
	return "cannot change a setting that the schema registry's topic needs; trying again"
}

func corrections(broker int32, v *config.Values, img *metadata.Image) (ops []metadata.ConfigOp) {
	t := img.Topic(metadata.SchemasTopic)
	if leader, _ := t.LeaderOf(0); t == nil || leader != broker || img.IsShadow(t) {
		return nil
	}
	now := v.Topic(t.Configs)
	if now.Delete {
		ops = append(ops, metadata.ConfigOp{Key: "cleanup.policy", Value: new("compact")})
	}
	if least := metadata.SchemasMinISR(img, v.Int("transaction.state.log.min.isr")); int(now.MinInsyncReplicas) < least {
		ops = append(ops, metadata.ConfigOp{Key: "min.insync.replicas", Value: new(strconv.Itoa(least))})
	}
	return ops
}

// CorrectEntry drops what the controller would reject from an entry of create.topics, because that would stop the start.
func CorrectEntry(t kmsg.CreateTopicsRequestTopic, log zerolog.Logger) kmsg.CreateTopicsRequestTopic {
	configs := slices.DeleteFunc(slices.Clone(t.Configs), func(c kmsg.CreateTopicsRequestTopicConfig) bool {
		return c.Name == "cleanup.policy" && *c.Value != "compact"
	})
	if t.NumPartitions > 1 || len(configs) < len(t.Configs) {
		log.Warn().Str("topic", t.Topic).Msg("the schema registry's topic gets one partition and cleanup.policy=compact; correct its entry in create.topics")
	}
	t.NumPartitions, t.Configs = min(t.NumPartitions, 1), configs
	return t
}
