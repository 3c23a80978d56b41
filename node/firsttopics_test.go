package node

import (
	"fmt"
	"strings"
	"testing"
)

func TestFirstTopics(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, want string }{
		{"", ""},
		{"orders", "orders/-1/-1/"},
		{" orders : 3 : 1 : compact , payments:2,old::1", "orders/3/1/compact payments/2/-1/ old/-1/1/"},
		{"a:1:1::retention.ms=5,b:::compact:segment.ms=7", "a/1/1/5 b/-1/-1/7compact"},
		{"a:3:1:compact,delete,b:::compact, delete:segment.ms=7", "a/3/1/compact,delete b/-1/-1/7compact,delete"},
		{"a::::cleanup.policy=delete,compact,b:::compact,delete:3", "a/-1/-1/delete,compact b/-1/-1/compact delete/3/-1/"},
		{"orders:many", "not NAME"},
		{"orders:1:0", "not NAME"},
		{":3", "not NAME"},
		{"a:1:1:compact:x", "not NAME"},
	} {
		v := values(t, "create.topics="+c.text)
		topics, err := firstTopics(v)
		if err != nil {
			if !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "create.topics") {
				t.Errorf("%q: %v", c.text, err)
			}
			continue
		}
		var got []string
		for _, topic := range topics {
			policy := ""
			for _, s := range topic.Configs {
				policy += *s.Value
			}
			got = append(got, strings.Join([]string{topic.Topic, fmt.Sprint(topic.NumPartitions), fmt.Sprint(topic.ReplicationFactor), policy}, "/"))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%q: %q, want %q", c.text, got, c.want)
		}
	}
}
