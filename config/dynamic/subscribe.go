package dynamic

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

// Follow returns a subscriber to metadata that keeps the dynamic
// settings of v as the cluster has them. It must come before those who read
// what depends on them.
func Follow(v *config.Values, nodeID int32, log zerolog.Logger) func(*metadata.Delta, *metadata.Image) {
	all := metadata.ConfigResource{Type: metadata.ConfigBroker}
	own := metadata.ConfigResource{Type: metadata.ConfigBroker, Name: strconv.Itoa(int(nodeID))}
	var lastOfAll, lastOwn map[string]string
	retention := v.FileRetention()
	return func(d *metadata.Delta, img *metadata.Image) {
		v.SetClusterBacksUp(img.Backup().Records)
		if d.Retention {
			if applied := ApplyClusterRetention(v, img); applied != retention {
				retention = applied
				logRetention(v, applied, log)
			}
		}
		if !slices.Contains(d.Configs, all) && !slices.Contains(d.Configs, own) {
			return
		}
		if len(img.Config(all))+len(img.Config(own))+len(lastOfAll)+len(lastOwn) == 0 {
			return // the first image of a cluster names its resources
		}
		for _, left := range leftOut(v.SetDynamic(img.Config(all), img.Config(own))) {
			log.Warn().Str("key", left.Key).Str("from", left.Origin.String()).AnErr("why", left.Err).
				Msg("a dynamic setting is ignored: the static or default value applies until it is set again or deleted")
		}
		warnOfPlaceholders(v, img.Config(all), log)
		warnOfPlaceholders(v, img.Config(own), log)
		warnOfUnknownListeners(v, img.Config(own), log)
		// Only the keys: a value may be a password.
		keys := append(changedKeys(lastOfAll, img.Config(all)), changedKeys(lastOwn, img.Config(own))...)
		lastOfAll, lastOwn = img.Config(all), img.Config(own)
		slices.Sort(keys)
		keys = slices.Compact(keys)
		warnOfCapitals(v, keys, log)
		const maxLoggedKeys = 100 // one request can set thousands of topic rules
		log.Info().Int64("revision", img.Revision).Int("count", len(keys)).Strs("keys", keys[:min(len(keys), maxLoggedKeys)]).Msg("dynamic configuration changed")
	}
}

// changedKeys returns the keys that were added, changed or removed.
func changedKeys(old, next map[string]string) (keys []string) {
	for key, value := range next {
		if before, had := old[key]; !had || before != value {
			keys = append(keys, key)
		}
	}
	for key := range old {
		if _, kept := next[key]; !kept {
			keys = append(keys, key)
		}
	}
	return keys
}

// warnOfPlaceholders tells of what an earlier version took, or an import brought.
func warnOfPlaceholders(v *config.Values, settings map[string]string, log zerolog.Logger) {
	for _, key := range sortedConfigs(settings) {
		if v.HasPlaceholder(key, settings[key]) {
			log.Warn().Str("key", key).Msg("a dynamic setting has a placeholder, which is not resolved: its text is the value. Delete it, and set it in the node's configuration")
		}
	}
}

// warnOfCapitals tells of keys that no broker could refuse: those for all brokers, and those that
// an earlier version took or an import brought.
func warnOfCapitals(v *config.Values, keys []string, log zerolog.Logger) {
	for _, key := range keys {
		if err := v.CheckListenerCase(key); err != nil {
			log.Warn().Str("key", key).Msg(err.Error())
		}
	}
}

// warnOfUnknownListeners tells of a mistyped name. Such a key is not refused, as the next start may
// bring the listener.
func warnOfUnknownListeners(v *config.Values, settings map[string]string, log zerolog.Logger) {
	listeners, err := v.Listeners()
	if err != nil {
		return // the start has checked them
	}
	known := slices.Clone(v.List("controller.listener.names")) // a broker connects with their settings
	for _, l := range listeners {
		known = append(known, l.Name)
	}
	for _, key := range sortedConfigs(settings) {
		rest, prefixed := strings.CutPrefix(key, "listener.name.")
		name, _, _ := strings.Cut(rest, ".")
		if prefixed && !slices.ContainsFunc(known, func(k string) bool { return strings.EqualFold(k, name) }) {
			log.Warn().Str("key", key).Msg("a dynamic setting has no effect: this node has no such listener")
		}
	}
}

// leftOut takes apart what SetDynamic returned.
func leftOut(err error) []*config.LineError {
	var each interface{ Unwrap() []error }
	if !errors.As(err, &each) {
		return nil
	}
	var out []*config.LineError
	for _, e := range each.Unwrap() {
		var at *config.LineError
		if errors.As(e, &at) {
			out = append(out, at)
		}
	}
	return out
}
