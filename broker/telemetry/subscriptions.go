package telemetry

import (
	"encoding/binary"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

// defaultInterval is how often clients push, or ask again, for which no subscription wants
// it more often.
const defaultInterval = 5 * time.Minute

// allMetrics is how an administrator asks for every metric, and everyPrefix how a client is
// asked for it. Kafka sends "*" to clients too, by which franz-go finds no metric.
const allMetrics, everyPrefix = "*", ""

// subscription is what an administrator wants to know, and of which clients.
type subscription struct {
	// metrics are prefixes of names.
	metrics  []string
	interval time.Duration
	// match has an expression for the whole value of each attribute that counts.
	match map[string]*regexp.Regexp
}

// readSubscriptions takes the subscriptions from the cluster's configs of the type
// client-metrics. What stands there was checked before it was stored.
func readSubscriptions(img *metadata.Image) []subscription {
	var subs []subscription
	for _, r := range img.ConfigResources(metadata.ConfigClientMetrics) {
		if own := img.Config(r); len(own) > 0 {
			subs = append(subs, readSubscription(own))
		}
	}
	return subs
}

func readSubscription(own map[string]string) subscription {
	value := func(name string) config.Value {
		k := config.EntityKey("client-metrics", name)
		if raw, ok := own[name]; ok {
			if v, err := k.Parse(raw); err == nil {
				return v
			}
		}
		return k.DefaultValue()
	}
	s := subscription{metrics: value("metrics").List(), interval: time.Duration(value("interval.ms").Int64()) * time.Millisecond}
	for _, m := range value("match").List() {
		name, expr, _ := strings.Cut(m, "=")
		re, err := regexp.Compile("^(?:" + strings.TrimSpace(expr) + ")$")
		if err != nil {
			re = regexp.MustCompile(`$.`) // nobody
		}
		if s.match == nil {
			s.match = make(map[string]*regexp.Regexp)
		}
		s.match[strings.TrimSpace(name)] = re
	}
	return s
}

// matches tells whether a client is meant. The id of a client that has none yet is "", and
// then any expression for it will do.
func (s *subscription) matches(c *Client, id string) bool {
	for name, re := range s.match {
		value := ""
		switch name {
		case "client_instance_id":
			if id == "" {
				continue
			}
			value = id
		case "client_id":
			value = c.ID
		case "client_software_name":
			value = c.SoftwareName
		case "client_software_version":
			value = c.SoftwareVersion
		case "client_source_address":
			value = c.Address
		case "client_source_port":
			value = strconv.Itoa(int(c.Port))
		}
		if !re.MatchString(value) {
			return false
		}
	}
	return true
}

// wanted is what one client shall send: what all subscriptions that match it want, as often
// as the most eager of them wants it.
type wanted struct {
	// metrics are what the client is asked for. Of that only those named in only are kept,
	// or all if it is empty.
	metrics, only []string
	interval      time.Duration
	// id changes with everything else, and differs from client to client.
	id int32
}

func wantedOf(subs []subscription, c *Client, id metadata.ID) wanted {
	w := wanted{interval: defaultInterval}
	name := metadata.FormatID(id)
	for i := range subs {
		if s := &subs[i]; s.matches(c, name) {
			w.metrics = append(w.metrics, s.metrics...)
			w.interval = min(w.interval, s.interval)
		}
	}
	w.metrics = withoutCovered(w.metrics)
	w.id = subscriptionID(w.metrics, w.interval, id)
	if len(w.metrics) > 0 && w.metrics[0] != everyPrefix && !c.ReadsMetricNames {
		w.only, w.metrics = w.metrics, []string{everyPrefix}
	}
	return w
}

// withoutCovered sorts names and leaves out what a shorter one covers.
func withoutCovered(names []string) []string {
	if slices.Contains(names, allMetrics) {
		return []string{everyPrefix}
	}
	slices.Sort(names)
	var out []string
	for _, n := range names {
		if len(out) == 0 || !strings.HasPrefix(n, out[len(out)-1]) {
			out = append(out, n)
		}
	}
	return out
}

func subscriptionID(metrics []string, interval time.Duration, client metadata.ID) int32 {
	text := strings.Join(metrics, ",") + strconv.FormatInt(interval.Milliseconds(), 10)
	sum := crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli))
	for i := 0; i < len(client); i += 4 {
		sum ^= binary.BigEndian.Uint32(client[i:])
	}
	return int32(sum)
}
