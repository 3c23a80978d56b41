package properties

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/topicrule"
	"github.com/gregor-broker/gregor/metadata"
)

// Node describes a node and its cluster.
type Node struct {
	Config *config.Values
	// Written has the settings as the user wrote them, with placeholders and with the keys of Kafka's plug-ins.
	Written map[string]string
	// LogDirs and MetadataDir are Kafka's directories.
	LogDirs     []string
	MetadataDir string

	Image *metadata.Image
	// Voters are the controllers that have a controller listener.
	Voters  []config.Voter
	Brokers int
	// Alone says that the cluster has no other node.
	Alone bool
	// TopicDefaults is the result of the function TopicDefaults for one of the brokers.
	TopicDefaults map[string]string
	// DefaultFactor is the default.replication.factor of a node that sets one, or "".
	DefaultFactor string
}

// File is Kafka's configuration.
type File struct {
	// LeftOut are the keys that Kafka does not get.
	LeftOut []string
	// Warnings say what the operator has to check before Kafka starts.
	Warnings []string

	node   Node
	values map[string]string
}

// Build returns an error if Kafka could not run with the node's settings.
func Build(n Node) (*File, error) {
	f := &File{node: n, values: map[string]string{}}
	if err := f.copySettings(); err != nil {
		return nil, err
	}
	f.values["log.dirs"] = strings.Join(n.LogDirs, ",")
	if n.MetadataDir != n.LogDirs[0] {
		f.values["metadata.log.dir"] = n.MetadataDir
	}
	f.keepDefaultFactor()
	f.fitInternalTopics()
	f.keepDynamicTLS()
	f.warnOfSecurity()
	f.warnOfPlugins()
	return f, f.connectNodes()
}

// replaced are the keys for which Build writes other keys.
var replaced = []string{"broker.id", "log.dir", "metadata.log.dir", "controller.quorum.bootstrap.servers", "controller.quorum.auto.join.enable"}

// required are the keys that have a default only in gregor.
var required = []string{"node.id", "process.roles", "controller.listener.names"}

// LeavesOut says whether Kafka must not get a setting of a broker, a topic or a group. k is nil for an unknown key.
func LeavesOut(k *config.Key) bool {
	if k == nil {
		return false
	}
	switch k.Name {
	case "super.users", "allow.everyone.if.no.acl.found": // keys of Kafka's authorizer, which Kafka's own table lacks
		return false
	case "remote.log.storage.system.enable", "remote.storage.enable", "cordoned.log.dirs": // they refer to gregor's bucket and directories
		return true
	}
	return k.Own
}

// BrokerKey returns the key of a broker setting, or nil if the setting is unknown and so may belong to a plug-in of Kafka.
func BrokerKey(name, value string) *config.Key {
	if topicrule.IsKey(name) && !topicrule.IsMeant(name, value) {
		return nil
	}
	return config.BrokerKeyFor(name)
}

func (f *File) copySettings() (err error) {
	if !f.node.Config.HasRole("broker") {
		maps.Copy(f.values, f.node.TopicDefaults)
	}
	for name, value := range f.node.Written {
		if BrokerKey(name, value) == nil {
			f.values[name] = value
		}
	}
	for _, s := range f.node.Config.All() {
		isSet := s.Origin.Level == config.StaticBroker || slices.Contains(required, s.Name)
		switch written := f.node.Written[s.Name]; {
		case !isSet, slices.Contains(replaced, s.Name):
		case LeavesOut(s.Key):
			f.LeftOut = append(f.LeftOut, s.Name)
		case strings.Contains(written, "${"): // a secret stays with its provider
			f.values[s.Name] = written
		case strings.HasSuffix(s.Name, "store.location") && s.Value.Raw != "":
			if f.values[s.Name], err = filepath.Abs(s.Value.Raw); err != nil {
				return err
			}
		default:
			f.values[s.Name] = s.Value.Raw
		}
	}
	return nil
}

// TopicDefaults returns the settings of a broker that Kafka reads only from a controller's file.
func TopicDefaults(v *config.Values) map[string]string {
	defaults := map[string]string{}
	for _, name := range []string{"num.partitions", "default.replication.factor", "min.insync.replicas"} {
		if v.IsSet(name) {
			defaults[name], _ = v.Lookup(name)
		}
	}
	return defaults
}

// keepDefaultFactor writes what an unset default.replication.factor means in this cluster, because Kafka's default is one replica.
func (f *File) keepDefaultFactor() {
	const key = "default.replication.factor"
	if f.values[key] == "" && f.node.Brokers > 1 {
		f.values[key] = cmp.Or(f.node.DefaultFactor, strconv.Itoa(f.node.Image.DefaultFactorAmong(f.node.Brokers, "")))
	}
}

// fitInternalTopics lets Kafka create the internal topics in a small cluster, and hash keys by the partitions that exist.
func (f *File) fitInternalTopics() {
	for topic, prefix := range map[string]string{
		metadata.OffsetsTopic: "offsets.topic.", metadata.TransactionsTopic: "transaction.state.log.", metadata.ShareStateTopic: "share.coordinator.state.topic.",
	} {
		for _, name := range []string{prefix + "replication.factor", prefix + "min.isr"} {
			if config.BrokerKey(name) != nil && f.node.Brokers > 0 && f.node.Config.Int(name) > f.node.Brokers {
				f.values[name] = strconv.Itoa(f.node.Brokers)
			}
		}
		if name := prefix + "min.isr"; config.BrokerKey(name) != nil && f.node.Brokers == 2 && !f.node.Config.IsSet(name) {
			f.values[name] = "1" // as in gregor, so that a restart stops nothing
		}
		if t := f.node.Image.Topic(topic); t != nil {
			f.values[prefix+"num.partitions"] = fmt.Sprint(t.Followed())
		}
	}
}

func (f *File) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(f.Warnings, text) {
		f.Warnings = append(f.Warnings, text)
	}
}

// Text returns the content of the file.
func (f *File) Text() []byte {
	content := []byte("# Written by gregor export, for Apache Kafka.\n")
	for _, name := range slices.Sorted(maps.Keys(f.values)) {
		content = fmt.Appendf(content, "%s=%s\n", text.EscapeKey(name), text.EscapeValue(f.values[name]))
	}
	return content
}
