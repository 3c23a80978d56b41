package properties

import (
	"testing"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

func TestKafkaGetsGregorsDefaultFactor(t *testing.T) {
	for _, c := range []struct {
		brokers                      int
		ofOtherNode, factor, minISRs string
	}{
		{brokers: 1, minISRs: "1"},
		{brokers: 2, factor: "2", minISRs: "1"},
		{brokers: 5, factor: "3"},
		{brokers: 5, ofOtherNode: "4", factor: "4"},
	} {
		f, err := Build(Node{
			Config: config.Defaults(), LogDirs: []string{"data"}, Image: metadata.Empty(), Alone: true, Brokers: c.brokers, DefaultFactor: c.ofOtherNode,
		})
		if err != nil {
			t.Fatal(err)
		}
		if f.values["default.replication.factor"] != c.factor || f.values["transaction.state.log.min.isr"] != c.minISRs {
			t.Errorf("%+v: %v", c, f.values)
		}
	}
}
