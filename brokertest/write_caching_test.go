package brokertest_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/brokertest"
)

func TestWritesAreCachedUnlessTheTestSaysOtherwise(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ key, value, want string }{
		{"num.partitions", "1", "true"},
		{"testing.enable", "false", "true"},
		{"log.write.caching", "false", "false"},
	} {
		w := connect(t, brokertest.Start(t, brokertest.With(c.key, c.value)))
		described := ask[*kmsg.DescribeConfigsResponse](w, &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1", ConfigNames: []string{"log.write.caching"}},
		}})
		if got := described.Resources[0].Configs; len(got) != 1 || *got[0].Value != c.want {
			t.Errorf("with %s=%s: %+v, want %s", c.key, c.value, got, c.want)
		}
	}
}
