package backup

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

// Secrets names the settings of one broker or link that a restore point leaves out, because more people can read a bucket than the
// metadata. SCRAM credentials stay, because they are salted hashes.
type Secrets struct {
	// Link is the name of a link. Otherwise Broker is the id of a broker, or is empty for the default of all brokers.
	Link   string   `json:"link,omitempty"`
	Broker string   `json:"broker,omitempty"`
	Keys   []string `json:"keys"`
}

// The prefixes of the metadata's keys that can have secrets. The settings of topics, groups and client metrics cannot.
const (
	brokerSettingsPrefix = "configs/brokers/"
	linkPrefix           = "follow/"
)

// isSecret is the rule for the dynamic settings of brokers and for the client properties of a link: a secret is what DescribeConfigs
// hides, except certificates. That includes every key that the tables do not know, so a new secret is left out by default.
func isSecret(name string) bool {
	if name == "security.protocol" || name == "sasl.mechanism" { // keys of clients, which the tables of brokers lack
		return false
	}
	key := config.BrokerKeyFor(name)
	// Without its trusted certificates, a listener could not enforce a dynamic ssl.client.auth.
	return key == nil || key.Sensitive() && key.Name != "ssl.truststore.certificates" && key.Name != "ssl.keystore.certificate.chain"
}

// withoutSecrets returns a listing without its secrets, and their names. The other half of a key store stays, so that setting the
// secret again is enough. Until then the key store does not load, and the listener uses its static key store.
func withoutSecrets(kvs []metadata.KV) (_ []metadata.KV, leftOut []Secrets, err error) {
	kvs = slices.Clone(kvs)
	for i := range kvs {
		kv, secrets := &kvs[i], Secrets{}
		if broker, is := strings.CutPrefix(kv.Key, brokerSettingsPrefix); is {
			secrets.Broker = broker
			kv.Value, secrets.Keys, err = removeSecrets(kv.Value, "configs")
		} else if link, is := strings.CutPrefix(kv.Key, linkPrefix); is {
			secrets.Link = link
			kv.Value, secrets.Keys, err = removeSecrets(kv.Value, "properties")
		}
		if err != nil {
			return nil, nil, fmt.Errorf("leaving out the secrets of %s: %w", kv.Key, err)
		}
		if len(secrets.Keys) > 0 {
			leftOut = append(leftOut, secrets)
		}
	}
	return kvs, leftOut, nil
}

// certificateBlock finds what stays of a value that has a private key. One PEM text with the key and the certificates often serves as the
// value of several settings.
var certificateBlock = regexp.MustCompile(`-----BEGIN [A-Z0-9 ]*CERTIFICATE-----[^-]*-----END [A-Z0-9 ]*CERTIFICATE-----`)

// removeSecrets edits the settings in one field of a JSON object, and keeps the other fields, which a newer version may have written.
func removeSecrets(value []byte, field string) (_ []byte, removed []string, err error) {
	var record map[string]json.RawMessage
	var settings map[string]string
	if err = json.Unmarshal(value, &record); err == nil && record[field] != nil {
		err = json.Unmarshal(record[field], &settings)
	}
	var trimmed bool
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if isSecret(name) {
			removed = append(removed, name)
			delete(settings, name)
		} else if strings.Contains(settings[name], "PRIVATE KEY") {
			settings[name], trimmed = strings.Join(certificateBlock.FindAllString(settings[name], -1), "\n"), true
		}
	}
	if err != nil || len(removed) == 0 && !trimmed {
		return value, nil, err
	}
	if record[field], err = json.Marshal(settings); err == nil {
		value, err = json.Marshal(record)
	}
	return value, removed, err
}
