package broker

import (
	"encoding/binary"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/incident"
)

func TestUnreadableRequestsAreIncidents(t *testing.T) {
	// shortened cuts a frame off after so many bytes, and corrects its size.
	shortened := func(frame []byte, length int) []byte {
		binary.BigEndian.PutUint32(frame, uint32(length-sizeBytes))
		return frame[:length]
	}
	const clientIDAt, bodyAt = 14, 18
	for name, tc := range map[string]struct {
		frame                 func(*client) []byte
		kind, request, detail string
	}{
		"Produce v1": {
			func(c *client) []byte { return c.frame(produceRequest(1, 1)) },
			incident.UnservedVersion, "Produce", "version 1",
		},
		"a damaged header": {
			func(c *client) []byte { return shortened(c.frame(produceRequest(8, 1)), clientIDAt) },
			incident.UnreadableRequest, "", "malformed",
		},
		"a damaged Produce": {
			func(c *client) []byte { return shortened(c.frame(produceRequest(8, 1)), bodyAt+1) },
			incident.UnreadableRequest, "Produce", "malformed",
		},
		"a damaged ApiVersions": {
			func(c *client) []byte { return shortened(c.frame(apiVersionsRequest(3)), bodyAt+3) },
			incident.UnreadableRequest, "ApiVersions", "malformed",
		},
		"a frame that stops": {
			func(c *client) []byte { return c.frame(produceRequest(8, 1))[:bodyAt] },
			incident.UnreadableRequest, "", "too slowly",
		},
	} {
		t.Run(name, func(t *testing.T) {
			incidents := incident.NewTally(time.Now, zerolog.Nop())
			b := startBroker(t, func(o *Options) { o.Handler.Incidents, o.FrameTime = incidents, time.Millisecond })
			c := b.dial()
			c.send(tc.frame(c))
			c.expectClosed()
			got := incidents.Recent()
			if len(got) != 1 || got[0].Kind != tc.kind || got[0].Request != tc.request || !strings.Contains(got[0].Detail, tc.detail) {
				t.Errorf("got %+v", got)
			}
		})
	}
}
