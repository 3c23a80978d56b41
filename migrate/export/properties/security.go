package properties

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/topicrule"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
)

// protections says what ends with each setting of gregor that protects something.
var protections = map[string]string{
	"balancer.mode":               "Kafka does not rebuild the replicas of a lost broker",
	"broker.mode":                 "Kafka gives this broker leaderships and new replicas",
	"console.read.only":           "Kafka has no console, so restrict the tool that replaces it",
	"cordoned.log.dirs":           "Kafka places new replicas in all log directories",
	"create.acls":                 "the existing ACLs are exported, but Kafka does not create them again",
	"http.metrics.login.required": "Kafka's metrics are in JMX, which has its own access control",
	"http.tls.required":           "configure TLS in the tools that replace the console and the schema registry",
	"log.audit.level":             "set the level of kafka.authorizer.logger in Kafka's log4j file",
	"log.dir.min.free.bytes":      "Kafka keeps no reserve, and a full log directory fails",
	"remote.backup.enable":        "Kafka makes no backups, and cannot read those of gregor",
	"remote.storage.enable":       "Kafka keeps all records on its disks, up to retention.ms and retention.bytes",
	"users.dir":                   "the existing users are exported, but changing or removing a file no longer revokes a password",
}

// LostProtection returns a warning for a setting that is left out, or "" if the setting protects nothing.
func LostProtection(name, value string) string {
	if topicrule.IsMeant(name, value) {
		return fmt.Sprintf("%s will be lost: Kafka has no topic rules, so use ACLs or a policy plug-in in place of %q.", name, value)
	}
	if protections[name] == "" || slices.Contains([]string{"", "false", "off", "normal"}, strings.ToLower(value)) {
		return ""
	}
	return fmt.Sprintf("%s no longer applies: %s.", name, protections[name])
}

func (f *File) hasAuthorizer() bool { return f.node.Config.String("authorizer.class.name") != "" }

// keepDynamicTLS writes the dynamic settings into the file that Kafka applies only from there.
func (f *File) keepDynamicTLS() {
	for _, broker := range []string{"", fmt.Sprint(f.node.Config.NodeID())} {
		dynamic := f.node.Image.Config(metadata.ConfigResource{Type: metadata.ConfigBroker, Name: broker})
		for _, name := range slices.Sorted(maps.Keys(dynamic)) {
			if transfer.IdleInKafka(name) {
				f.values[strings.ToLower(name)] = dynamic[name]
				f.warn("Kafka ignores the dynamic setting %s, which controls access to a listener. Its value is now in server.properties.", name)
			}
		}
	}
}

var traditionalKey = regexp.MustCompile(`BEGIN (RSA|EC) PRIVATE KEY`)

func (f *File) warnOfSecurity() {
	for _, s := range f.node.Config.All() {
		if s.Origin.Level != config.StaticBroker {
			continue
		}
		if warning := LostProtection(s.Name, s.Value.Raw); warning != "" {
			f.warn("%s", warning)
		}
		var privateKey []byte
		switch s.Key.Name {
		case "sasl.oauthbearer.jwks.endpoint.url":
			f.warn("Kafka 4 reads %s only if KAFKA_OPTS has -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls with that URL.", s.Name)
		case "ssl.keystore.location":
			f.warn("Kafka does not reload a renewed key store by itself.")
			privateKey, _ = os.ReadFile(s.Value.Raw) // the export may run where the store is not mounted
		case "ssl.keystore.key":
			privateKey = []byte(s.Value.Raw)
		}
		if traditionalKey.Match(privateKey) {
			f.warn("Kafka cannot read the private key of %s. Convert the key with openssl pkcs8 -topk8 -nocrypt.", s.Name)
		}
	}
	listeners, _ := f.node.Config.AdvertisedListeners() // connectNodes returns the error
	if len(listeners) > 1 && (!f.hasAuthorizer() || f.node.Config.Bool("allow.everyone.if.no.acl.found")) {
		f.warn("Unless ACLs restrict CLUSTER_ACTION, Kafka accepts a client as a replica on every listener. gregor does so only on the inter-broker listener.")
	}
}

// checkNodePrincipal warns if the node relies on one of the ways in which only gregor recognizes its nodes.
func (f *File) checkNodePrincipal(listener, protocol, mechanismKey string) {
	if !f.hasAuthorizer() {
		return
	}
	principal := f.principalOn(listener, protocol, mechanismKey)
	for user := range strings.SplitSeq(f.node.Config.String("super.users"), ";") {
		if strings.TrimSpace(user) == principal {
			return
		}
	}
	f.warn("Kafka does not start unless its nodes have CLUSTER_ACTION. On the listener %s this node is %q, which super.users does not list. "+
		"Unless the ACLs grant that permission, add the principal to super.users in the exported server.properties, or secure the listener.", listener, principal)
}

func (f *File) principalOn(listener, protocol, mechanismKey string) string {
	v := f.node.Config
	if strings.HasPrefix(protocol, "SASL_") {
		text, _ := v.OfListener(listener, v.String(mechanismKey), "sasl.jaas.config")
		if entry, err := auth.ParseLoginEntry(text); err == nil {
			return "User:" + entry.Option("username")
		}
	}
	if d, err := secure.NewDialer(v, listener, protocol, mechanismKey, nil); err == nil && d.Certificate() != "" {
		return "User:" + d.Certificate()
	}
	return auth.Anonymous.String()
}
