package properties

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

var javaClass = regexp.MustCompile(`^([a-z][a-zA-Z0-9_]*\.)+[A-Z][a-zA-Z0-9_$]*$`)

// pluginWarning returns a warning for a setting that gregor ignores and that names classes outside of Apache Kafka, or else "".
// k is nil for an unknown key, which only a plug-in reads.
func pluginWarning(k *config.Key, name, value string) string {
	const hasEffect = 1
	if k == nil || k.Tier == hasEffect || k.Sensitive() {
		return ""
	}
	var classes []string
	for class := range strings.SplitSeq(value, ",") {
		class = strings.TrimSpace(class)
		ofKafka := strings.HasPrefix(class, "org.apache.kafka.") || strings.HasPrefix(class, "kafka.")
		if javaClass.MatchString(class) && !ofKafka {
			classes = append(classes, class)
		}
	}
	if len(classes) == 0 {
		return ""
	}
	return fmt.Sprintf("gregor ignores %s, but Kafka fails to start unless its class path has %s. Install the plug-in, or remove the setting.",
		name, strings.Join(classes, " and "))
}

func (f *File) warnOfPlugins() {
	settings := []map[string]string{f.values}
	for _, broker := range []string{"", fmt.Sprint(f.node.Config.NodeID())} {
		settings = append(settings, f.node.Image.Config(metadata.ConfigResource{Type: metadata.ConfigBroker, Name: broker}))
	}
	for _, values := range settings {
		for name, value := range values {
			if warning := pluginWarning(BrokerKey(name, value), name, value); warning != "" {
				f.warn("%s", warning)
			}
		}
	}
}
