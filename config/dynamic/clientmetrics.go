package dynamic

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/gregor-broker/gregor/config"
)

// checkClientMetrics is Kafka's ClientMetricsConfigs.validate (KIP-714).
func checkClientMetrics(configs map[string]string) error {
	for _, name := range sortedConfigs(configs) {
		if config.EntityKey("client-metrics", name) == nil {
			return invalidRequest("Unknown client metrics configuration: %s", name)
		}
	}
	for _, name := range sortedConfigs(configs) {
		val, err := config.EntityKey("client-metrics", name).Parse(configs[name])
		if err != nil {
			return err
		}
		switch name {
		case "interval.ms":
			if n := val.Int64(); n < 100 || n > 3_600_000 {
				return invalidRequest("Invalid value %d for interval.ms, interval must be between 100 and 3600000 (1 hour)", n)
			}
		case "match":
			for _, pattern := range val.List() {
				if !clientMatch(pattern) {
					return fmt.Errorf("Illegal client matching pattern: %s", pattern)
				}
			}
		}
	}
	return nil
}

func clientMatch(pattern string) bool {
	name, expr, ok := strings.Cut(pattern, "=")
	if !ok || strings.Contains(expr, "=") || expr == "" {
		return false
	}
	switch strings.TrimSpace(name) {
	case "client_instance_id", "client_id", "client_software_name", "client_software_version", "client_source_address", "client_source_port":
	default:
		return false
	}
	_, err := regexp.Compile(strings.TrimSpace(expr))
	return err == nil
}
