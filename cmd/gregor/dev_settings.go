package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/brokertest/launcher"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/config/image"
)

// override returns what --override says about a key.
func (d *devCluster) override(key string) (value string, found bool) {
	for _, o := range d.flags.overrides {
		if k, v, _ := strings.Cut(o, "="); strings.TrimSpace(k) == key {
			value, found = strings.TrimSpace(v), true
		}
	}
	return value, found
}

// userSets reports whether --override or the environment has a key.
func (d *devCluster) userSets(key string) bool {
	for _, p := range image.Variables(os.Environ()) {
		if p.Key == key && !d.ignoreEnv {
			return true
		}
	}
	_, found := d.override(key)
	return found
}

// takeFirstID removes node.id and broker.id from the overrides, which apply to all brokers, and makes the value the first id.
func (d *devCluster) takeFirstID() error {
	d.firstID = 1
	for _, key := range []string{"broker.id", "node.id"} {
		value, own := d.override(key)
		if !own || key == "broker.id" && value == "-1" { // Kafka's default, which names no id
			continue
		}
		id, err := strconv.ParseUint(value, 10, 31)
		if err != nil {
			return fmt.Errorf("--override %s=%s: the id of the first broker must be a number, 0 or higher", key, value)
		}
		d.firstID = int(id)
		d.flags.overrides = slices.DeleteFunc(d.flags.overrides, func(o string) bool {
			k, _, _ := strings.Cut(o, "=")
			return strings.TrimSpace(k) == key
		})
	}
	return nil
}

// settings binds the ports of the broker with the index i, and returns its settings, each as KEY=VALUE.
func (d *devCluster) settings(ctx context.Context, ports *launcher.Ports, i int) ([]string, error) {
	addresses, err := d.bind(ctx, ports, i)
	if err != nil {
		return nil, err
	}
	own := []string{
		"node.id=" + strconv.Itoa(d.firstID+i),
		"testing.enable=true",
		"controlled.shutdown.enable=false",
		"offsets.topic.num.partitions=4",
		"transaction.state.log.num.partitions=4",
	}
	logDir := filepath.Join(d.dir.path, strconv.Itoa(i+1))
	return d.secured(slices.Concat(launcher.Defaults(logDir), own, d.flags.overrides, addresses))
}

// readConfig combines the settings with the environment.
func (d *devCluster) readConfig(settings []string) (*config.Values, []config.Warning, error) {
	values, warnings, err := image.ReadConfig("", settings, d.environ)
	if err != nil || values.IsSet("log.retention.hours") {
		return values, warnings, err
	}
	return image.ReadConfig("", append(settings, launcher.NoRetention), d.environ)
}
