package requests

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
)

type (
	// Setting is what a broker tells of one key.
	Setting = kmsg.DescribeConfigsResponseResourceConfig
	// SettingChange sets or deletes one key.
	SettingChange = kmsg.IncrementalAlterConfigsRequestResourceConfig
	// Alteration has the changes of one topic, broker or other resource.
	Alteration = kmsg.IncrementalAlterConfigsRequestResource
)

// Set sets a key, or deletes it if the value is nil.
func Set(key string, value *string) SettingChange {
	if value == nil {
		return SettingChange{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete}
	}
	return SettingChange{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: value}
}

// AlterSettings returns a result for each resource.
func AlterSettings(ctx context.Context, c Client, validateOnly bool, all ...Alteration) (changes []Change, _ error) {
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Version: 1, ValidateOnly: validateOnly, Resources: all}).RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		changes = append(changes, Change{r.ResourceName, result(c, r.ErrorCode, r.ErrorMessage)})
	}
	return withOmitted(changes, namesOf(all, func(a Alteration) string { return a.ResourceName })), nil
}

// AlterSettingsOf changes the settings of one resource.
func AlterSettingsOf(ctx context.Context, c Client, kind kmsg.ConfigResourceType, name string, changes ...SettingChange) error {
	return FirstError(AlterSettings(ctx, c, false, Alteration{ResourceType: kind, ResourceName: name, Configs: changes}))
}

// SettingsQuery asks for the settings of resources of one kind.
type SettingsQuery struct {
	Kind kmsg.ConfigResourceType
	// Keys is nil for all keys.
	Keys                    []string
	Synonyms, Documentation bool
}

// Describe has a result for each name, unless the whole request fails.
func (q SettingsQuery) Describe(ctx context.Context, c Client, names ...string) (Results[[]Setting], error) {
	req := &kmsg.DescribeConfigsRequest{Version: 4, IncludeSynonyms: q.Synonyms, IncludeDocumentation: q.Documentation}
	for _, name := range names {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: q.Kind, ResourceName: name, ConfigNames: q.Keys})
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	results := Results[[]Setting]{}
	results.Fail(outcome.ErrNoResponse, names...)
	for _, r := range resp.Resources {
		results[r.ResourceName] = Result[[]Setting]{r.Configs, result(c, r.ErrorCode, r.ErrorMessage)}
	}
	return results, nil
}

// Of returns the settings of one resource.
func (q SettingsQuery) Of(ctx context.Context, c Client, name string) ([]Setting, error) {
	results, err := q.Describe(ctx, c, name)
	if err != nil {
		return nil, err
	}
	return results[name].Value, results[name].Err
}
