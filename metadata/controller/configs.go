package controller

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
)

type alterConfigsArgs struct {
	Alterations  []metadata.ConfigAlteration `json:"Alterations"`
	ValidateOnly bool                        `json:"ValidateOnly"`
	// Validated says that the asking node has validated what is validatedByAsker.
	Validated bool `json:"Validated,omitempty"`
}

// validatedByAsker says whether the configs of a resource have to fit a broker's other
// settings. The controller does not know those, and its own may be different.
func validatedByAsker(r metadata.ConfigResource) bool {
	return r.Type == metadata.ConfigBroker || r.Type == metadata.ConfigGroup
}

// AlterConfigs changes the configs of topics, brokers, groups and client metrics
// subscriptions. Those of brokers and groups are validated by this node's settings.
func (c *Controller) AlterConfigs(ctx context.Context, alterations []metadata.ConfigAlteration, validateOnly bool) (results []metadata.ConfigResult) {
	byResource := c.rejectedConfigs(alterations)
	if len(byResource) > 0 && c.CatchUp(ctx) == nil {
		byResource = c.rejectedConfigs(alterations) // they may need a change that was just made through another node
	}
	rest := slices.DeleteFunc(slices.Clone(alterations), func(a metadata.ConfigAlteration) bool { return byResource[a.Resource].Err != nil })
	if len(rest) > 0 {
		decided, err := opAlterConfigs.do(ctx, c, alterConfigsArgs{rest, validateOnly, true})
		for _, a := range rest {
			// A resource that the controller's answer does not name is no success.
			byResource[a.Resource] = metadata.ConfigResult{Resource: a.Resource, Err: cmp.Or[error](err, kerr.InvalidRequest)}
		}
		for _, r := range decided {
			byResource[r.Resource] = r
		}
	}
	if altersTopicRules(alterations) && byResource[allBrokers].Err == nil && !validateOnly {
		c.AwaitApplied(ctx, c.Image().ChangedAt()) // each leader checks purges against its own image
	}
	for _, a := range alterations {
		if r, first := byResource[a.Resource]; first {
			results = append(results, r)
			delete(byResource, a.Resource)
		}
	}
	return results
}

// rejectedConfigs returns the results of the alterations that do not fit this node's settings.
func (c *Controller) rejectedConfigs(alterations []metadata.ConfigAlteration) map[metadata.ConfigResource]metadata.ConfigResult {
	own := slices.DeleteFunc(slices.Clone(alterations), func(a metadata.ConfigAlteration) bool { return !validatedByAsker(a.Resource) })
	rejected := map[metadata.ConfigResource]metadata.ConfigResult{}
	for _, d := range metadata.AlterConfigs(c.Image(), &metadata.Env{Rules: c.opts.Rules}, own) {
		if d.Result.Err != nil {
			rejected[d.Result.Resource] = d.Result
		}
	}
	return rejected
}

var opAlterConfigs = define("AlterConfigs", func(s state, a alterConfigsArgs) (results []metadata.ConfigResult, plans []metadata.Plan) {
	env := s.env
	if validate := env.Rules.Validate; a.Validated && validate != nil {
		env.Rules.Validate = func(r metadata.ConfigResource, configs map[string]string, changed []string) error {
			if validatedByAsker(r) {
				return nil
			}
			return validate(r, configs, changed)
		}
	}
	for _, d := range metadata.AlterConfigs(s.img, &env, a.Alterations) {
		results = append(results, d.Result)
		if !a.ValidateOnly {
			plans = append(plans, d.Plan)
		}
	}
	return results, plans
}, same).electing(func(a alterConfigsArgs) bool { return metadata.AffectsElections(a.Alterations) })
