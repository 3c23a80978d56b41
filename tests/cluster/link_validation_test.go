package cluster

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func TestALinkCopiesInvalidRecordsAndTheValidation(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const valid = "\x00\x00\x00\x00\x01\x02"
		f := newFollowing(t, c, "schema.registry.address=127.0.0.1:0")
		f.source.Request("POST", f.source.SchemaRegistryURL()+"/subjects/orders-value/versions", `{"schema":"\"int\""}`)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "from before")
		_, err := f.admin(f.source).AlterTopicConfigs(f.ctx, []kadm.AlterConfig{{Name: "value.schema.validation", Value: new("record")}}, "orders")
		f.must(err)
		if survey := f.add(follow.AddRequest{}); mentions(survey.Warnings, "schema validation") {
			t.Errorf("the link copies the schemas, but warns: %q", survey.Warnings)
		}
		f.reaches("orders", 1)
		f.mustSwitch()
		if err := f.here.TryProduce("orders", []string{valid, "text"}); !errors.Is(err, kerr.InvalidRecord) {
			t.Errorf("an invalid record after the cutover: %v", err)
		}
		f.here.WantValues("orders", "from before", valid)
	})
}

func TestALinkWarnsOfValidationWithoutSchemas(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const warning = "does not copy _schemas: orders."
		f := newFollowing(t, c)
		f.source.CreateTopic("_schemas", 1, -1, "cleanup.policy=compact")
		f.source.CreateTopic("orders", 1, -1, "value.schema.validation=id")
		f.source.CreateTopic("plain", 1, -1, "value.schema.validation=none")
		if survey := f.add(follow.AddRequest{Topics: "orders|plain"}); !mentions(survey.Warnings, warning) {
			t.Errorf("the warnings are %q", survey.Warnings)
		}
		f.troubled("", warning)
	})
}
