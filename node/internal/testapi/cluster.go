package testapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/topicrule"
	"github.com/gregor-broker/gregor/metadata"
)

// timeout bounds each operation on the cluster.
const timeout = 30 * time.Second

// AwaitBrokers returns when every running broker has applied all changes of the metadata that were made before the call.
func (api API) AwaitBrokers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := api.Controller.CatchUp(ctx); err != nil {
		return err
	}
	for revision := api.Controller.Image().ChangedAt(); !api.Controller.AwaitApplied(ctx, revision); {
		if ctx.Err() != nil {
			return fmt.Errorf("not all brokers have applied the change: %w", ctx.Err())
		}
	}
	return nil
}

// Reset returns the cluster to its state after the first start, except for its brokers and their settings. Topic rules are removed.
func (api API) Reset(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	api.Faults.Clear()
	if err := api.Controller.CatchUp(ctx); err != nil { // a client may just have created a topic through another broker
		return err
	}
	img := api.Controller.Image()
	return errors.Join(
		api.removeTopicRules(ctx, img), // first, because rules can protect topics
		api.DeleteTopics(ctx, img.Topics()...), api.resetSettings(ctx, img), api.removeUsers(ctx, img), api.Controller.CatchUp(ctx),
		api.Provision(ctx), api.AwaitBrokers(ctx),
	)
}

// DeleteTopics deletes topics, unless a client or another reset has just done so.
func (api API) DeleteTopics(ctx context.Context, topics ...*metadata.Topic) error {
	if len(topics) == 0 {
		return nil
	}
	var refs []metadata.TopicRef
	for _, t := range topics {
		refs = append(refs, metadata.TopicRef{ID: t.ID})
	}
	var errs []error
	for _, r := range api.Controller.DeleteTopics(ctx, refs) {
		if !errors.Is(r.Err, kerr.UnknownTopicID) {
			errs = append(errs, r.Err)
		}
	}
	return errors.Join(errs...)
}

func (api API) removeTopicRules(ctx context.Context, img *metadata.Image) error {
	removal := metadata.ConfigAlteration{Resource: metadata.ConfigResource{Type: metadata.ConfigBroker}}
	for key, text := range img.Config(removal.Resource) {
		if topicrule.IsMeant(key, text) {
			removal.Ops = append(removal.Ops, metadata.ConfigOp{Key: key, Kind: metadata.ConfigDelete})
		}
	}
	if len(removal.Ops) == 0 {
		return nil
	}
	return api.Controller.AlterConfigs(ctx, []metadata.ConfigAlteration{removal}, false)[0].Err
}

func (api API) resetSettings(ctx context.Context, img *metadata.Image) error {
	var errs []error
	var configs []metadata.ConfigAlteration
	for _, kind := range []metadata.ConfigType{metadata.ConfigGroup, metadata.ConfigClientMetrics} {
		for _, r := range img.ConfigResources(kind) {
			configs = append(configs, metadata.ConfigAlteration{Resource: r, Replace: true})
		}
	}
	if len(configs) > 0 {
		for _, r := range api.Controller.AlterConfigs(ctx, configs, false) {
			errs = append(errs, r.Err)
		}
	}
	var quotas []metadata.QuotaAlteration
	for _, e := range img.Quotas().All() {
		alteration := metadata.QuotaAlteration{Entity: e.Entity.Parts()}
		for key := range e.Values {
			alteration.Ops = append(alteration.Ops, metadata.QuotaOp{Key: key, Remove: true})
		}
		quotas = append(quotas, alteration)
	}
	if len(quotas) > 0 {
		_, err := api.Controller.AlterQuotas(ctx, quotas, func(string) bool { return true }, false)
		errs = append(errs, err)
	}
	if img.ACLs().Len() > 0 {
		_, err := api.Controller.DeleteACLs(ctx, []metadata.ACLFilter{{
			Type: metadata.ACLResourceAny, Pattern: metadata.ACLPatternAny, Operation: metadata.ACLOperationAny, Permission: metadata.ACLPermissionAny,
		}})
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// removeUsers removes the users that clients have created.
func (api API) removeUsers(ctx context.Context, img *metadata.Image) error {
	byMechanism := map[metadata.ScramMechanism][]metadata.ScramID{} // a request may name each user only once
	for _, id := range img.Scram().IDs() {
		first, err := api.IsFirstUser(ctx, id)
		if err != nil {
			return err
		}
		if !first && !img.Scram().Get(id).FromUsersDir {
			byMechanism[id.Mechanism] = append(byMechanism[id.Mechanism], id)
		}
	}
	var errs []error
	for _, ids := range byMechanism {
		results, err := api.Controller.AlterScram(ctx, ids, nil)
		errs = append(errs, err)
		for _, r := range results {
			if r.Err != nil && !errors.Is(r.Err, kerr.ResourceNotFound) {
				errs = append(errs, fmt.Errorf("user %q: %w", r.User, r.Err))
			}
		}
	}
	return errors.Join(errs...)
}

// MoveLeader makes a replica of a partition its leader, and returns when all brokers know that.
func (api API) MoveLeader(ctx context.Context, topic string, partition, to int32) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	t := api.Controller.Image().Topic(topic)
	if t == nil || partition < 0 || int(partition) >= len(t.Partitions) {
		return fmt.Errorf("there is no partition %s-%d", topic, partition)
	}
	replicas := slices.Clone(t.Partitions[partition].Replicas)
	if !slices.Contains(replicas, to) {
		return fmt.Errorf("broker %d has no replica of %s-%d; those with one are %v", to, topic, partition, replicas)
	}
	slices.SortStableFunc(replicas, func(a, b int32) int { return cmp.Compare(rank(a, to), rank(b, to)) })
	moved, err := api.Controller.Reassign(ctx, []metadata.Reassignment{{Topic: topic, Partition: partition, Replicas: replicas}}, false)
	if err != nil {
		return err
	}
	if moved[0].Err != nil {
		return moved[0].Err
	}
	elected, err := api.Controller.ElectLeaders(ctx, metadata.PreferredElection, []metadata.TopicPartitions{{Topic: topic, Partitions: []int32{partition}}})
	if err != nil {
		return err
	}
	if now := api.Controller.Image().TopicByID(t.ID); now == nil || now.Partitions[partition].Leader != to {
		return fmt.Errorf("broker %d is not elected: %w", to, elected[0].Err)
	}
	return api.AwaitBrokers(ctx)
}

func rank(broker, first int32) int {
	if broker == first {
		return 0
	}
	return 1
}
