package console

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
)

func TestRecordThatIsTooLargeIsCalledSo(t *testing.T) {
	w := newWorld(t, 1)
	w.topic("t", 1, 1)
	w.write(partition{"t", 0}, 0, began, protocol.Zstd, protocol.Record{Value: make([]byte, 40<<20)})
	site := w.site()
	site.o.Memory = 256 << 20
	shows(t, site, "/ui/topics/t", "Some records are too large to show")
	if body := get(t, site, "/ui/topics/t/records/0/0").Body.String(); !strings.Contains(body, "too large for the console") {
		t.Error(body)
	}
}

// crowdedWorld has users with one quota each.
type crowdedWorld struct {
	*world
	users int
}

func (w crowdedWorld) Ask(ctx context.Context, v Viewer, broker int32, req kmsg.Request) (kmsg.Response, error) {
	users, quotas := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse(), kmsg.NewPtrDescribeClientQuotasResponse()
	for i := range w.users {
		name := fmt.Sprintf("device-%05d", i)
		users.Results = append(users.Results, kmsg.DescribeUserSCRAMCredentialsResponseResult{
			User: name, CredentialInfos: []kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{{Mechanism: 1}},
		})
		quotas.Entries = append(quotas.Entries, kmsg.DescribeClientQuotasResponseEntry{
			Entity: []kmsg.DescribeClientQuotasResponseEntryEntity{{Type: "user", Name: &name}},
			Values: []kmsg.DescribeClientQuotasResponseEntryValue{{Key: "producer_byte_rate", Value: 1}},
		})
	}
	switch req.(type) {
	case *kmsg.DescribeUserSCRAMCredentialsRequest:
		return users, nil
	case *kmsg.DescribeClientQuotasRequest:
		return quotas, nil
	}
	return w.world.Ask(ctx, v, broker, req)
}

func TestUsersAndQuotasHavePages(t *testing.T) {
	w := newWorld(t, 1)
	site := w.site()
	site.o.Cluster = crowdedWorld{w, 10 * pageSize}
	for query, want := range map[string]int{"": 2 * pageSize, "?q=device-00007": 2} {
		if rows := strings.Count(get(t, site, "/ui/access"+query).Body.String(), `<th scope="row">`); rows != want {
			t.Errorf("%q: %d rows, want %d", query, rows, want)
		}
	}
	shows(t, site, "/ui/access", fmt.Sprint("users=", pageSize), fmt.Sprint("quotas=", pageSize))
	shows(t, site, fmt.Sprint("/ui/access?users=", pageSize), fmt.Sprintf(">device-%05d<", pageSize), ">user device-00000<")
}
