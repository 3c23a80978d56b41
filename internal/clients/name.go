package clients

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/internal/family"
)

// These stand in for the name of an application or an object. No client id gives such a name.
const (
	// Other sums up what had no room in the table.
	Other = "(other)"
	// Hidden is an object that the user may not describe.
	Hidden = "(hidden)"
	// HTTP has the connections to the schema registry and to http.address.
	HTTP = "(http)"
	// UnknownSoftware is a library that does not name itself.
	UnknownSoftware = "(unknown)"
)

// SentinelID is the client id of the connections with which nodes watch each other's ports.
const SentinelID = "gregor-sentinel"

// roleWords are what libraries add to the name of an application.
var roleWords = []string{"producer", "consumer", "adminclient", "connector", "StreamThread", "GlobalStreamThread", "null"}

// defaultID matches the beginning of the default client ids that name a library, and in some cases its version.
var defaultID = regexp.MustCompile(`^(rdkafka|sarama|kgo|kafkajs|kafka-python|aiokafka|ruby-kafka)(?:-(\d[\d.]{0,20})|-producer-\d+)?$`)

// Name returns the application in a client id, such as "billing" for consumer-billing-3. The name is empty if the id has only what a
// library generates.
func Name(clientID string) string {
	if defaultID.MatchString(clientID) {
		return ""
	}
	stem := family.Stem(strings.TrimPrefix(clientID, "connector-dlq-"))
	words := strings.Split(strings.TrimSuffix(stem, "-admin"), "-")
	words = slices.DeleteFunc(words, func(word string) bool { return slices.Contains(roleWords, word) })
	name := strings.TrimLeft(strings.Join(words, "-"), "(")
	return strings.Clone(strings.ToValidUTF8(name, "?"))
}

// NameAt is Name, or the address of a client that has no name.
func NameAt(clientID, host string) string {
	return cmp.Or(Name(clientID), strings.TrimPrefix(host, "/"))
}

// softwareIn recognizes libraries that do not name themselves in ApiVersions (KIP-511).
func softwareIn(clientID string) string {
	if found := defaultID.FindStringSubmatch(clientID); found != nil {
		return strings.TrimSpace(found[1] + " " + found[2])
	}
	if strings.HasSuffix(clientID, "segmentio/kafka-go)") {
		return "kafka-go"
	}
	return UnknownSoftware
}
