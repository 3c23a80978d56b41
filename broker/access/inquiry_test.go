package access

import (
	"strconv"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
)

// TestInquiryKeepsOnlyASmallMap: the requests that follow a Metadata request for all topics do not
// walk and clear its map, and small requests still allocate nothing.
func TestInquiryKeepsOnlyASmallMap(t *testing.T) {
	a := newAuthorizer(t, zerolog.Nop())
	var i Inquiry
	begin := func(topics int) {
		i.Begin(a, Client{Principal: "User:alice"})
		for n := range topics {
			i.Ask(Question{Operation: metadata.ACLDescribe, Type: metadata.ACLTopic, Name: strconv.Itoa(n)}, false)
		}
	}
	begin(10_000)
	large := i.asked
	i.End("Metadata")
	clear(large)

	begin(1)
	if len(large) != 0 {
		t.Error("a request for one topic uses the map of a request for 10,000 topics")
	}
	i.End("Produce")
	if n := testing.AllocsPerRun(10, func() { begin(20); i.End("Produce") }); n != 0 {
		t.Errorf("a request for 20 topics allocates %v times", n)
	}
}

func TestLargeInquiryLogsEachResourceOnce(t *testing.T) {
	for _, c := range []struct {
		who   Client
		level zerolog.Level
		lines int
	}{
		{Client{Principal: "User:admin"}, zerolog.DebugLevel, 200},
		{Client{Principal: "User:admin"}, zerolog.InfoLevel, 0},
		{Client{Principal: "User:alice"}, zerolog.InfoLevel, 200},
	} {
		var log strings.Builder
		var i Inquiry
		i.Begin(newAuthorizer(t, zerolog.New(&log).Level(c.level), "super.users", "User:admin"), c.who)
		for n := range 400 {
			allowed := i.Ask(Question{Operation: metadata.ACLRead, Type: metadata.ACLTopic, Name: strconv.Itoa(n % 200)}, true)
			if allowed != (c.who.Principal == "User:admin") {
				t.Fatalf("%s, question %d: allowed is %t", c.who.Principal, n, allowed)
			}
		}
		i.End("Fetch")
		if got := strings.Count(log.String(), "resourceRefCount = 2 "); got != c.lines {
			t.Errorf("%s at the level %s: %d lines count two references, want %d", c.who.Principal, c.level, got, c.lines)
		}
	}
}
