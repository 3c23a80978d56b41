package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// SetDynamic replaces the dynamic defaults for all brokers, and the dynamic settings of this broker. A setting
// that is invalid or conflicts with other settings is ignored and returned as a LineError, and the value with
// the next lower precedence applies. Getters see the change at once. A component that has cached a value must
// read it again.
func (v *Values) SetDynamic(cluster, broker map[string]string) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	static := v.cur.Load().static
	all := slices.Concat(parseDynamic(static, DynamicDefaultBroker, cluster), parseDynamic(static, DynamicBroker, broker))
	var errs []error
	for _, d := range all {
		if d.err != nil {
			errs = append(errs, d.err)
		}
	}
	all = slices.DeleteFunc(all, func(d dynamicSetting) bool { return d.err != nil })
	l := stack(static, all)
	if l.problem() != nil {
		var left []error
		l, left = fitting(static, all)
		errs = append(errs, left...)
	}
	v.cur.Store(l)
	return errors.Join(errs...)
}

// TryDynamic returns the error that would result if next were the dynamic settings of all
// brokers (level DynamicDefaultBroker) or of this broker (DynamicBroker). changed lists the
// keys that were just set. Other keys that are not in effect now need not be valid in next.
func (v *Values) TryDynamic(level ConfigSource, next map[string]string, changed []string) error {
	now := v.cur.Load()
	current := now.broker
	if level == DynamicDefaultBroker {
		current = now.cluster
	}
	next = maps.Clone(next)
	maps.DeleteFunc(next, func(name, _ string) bool {
		_, holds := current[name]
		return !holds && !slices.Contains(changed, name)
	})
	then := &layers{cluster: now.cluster, broker: now.broker}
	layer := make(map[string]Value)
	for _, d := range parseDynamic(now.static, level, next) {
		if d.err != nil {
			return d.err
		}
		layer[d.name] = d.value
	}
	if level == DynamicDefaultBroker {
		then.cluster = layer
	} else {
		then.broker = layer
	}
	then = resolve(now.static, then.cluster, then.broker)
	if err := then.problem(); err != nil {
		return err
	}
	return threadSteps(now, then, changed)
}

// dynamicSetting is one dynamic setting of a layer, or what is wrong with it.
type dynamicSetting struct {
	level ConfigSource
	name  string
	value Value
	err   error
}

// parseDynamic reads the settings of one layer, sorted by name. Those that no
// table knows are kept and shown, as Kafka does.
func parseDynamic(static map[string]setting, level ConfigSource, in map[string]string) []dynamicSetting {
	out := make([]dynamicSetting, 0, len(in))
	for _, name := range sortedKeys(in) {
		d := dynamicSetting{level: level, name: name, value: Value{Raw: in[name]}}
		if k := BrokerKeyFor(name); k != nil {
			value, err := k.Parse(in[name])
			if err == nil && (k.Mode == ReadOnly || fixedAtStart(static, name, value)) {
				err = errors.New("cannot be changed while the broker runs")
			}
			d.value = value
			if err != nil {
				d.err = &LineError{Origin: Origin{Level: level}, Key: name, Err: err}
			}
		}
		out = append(out, d)
	}
	return out
}

// FixedAtStart reports whether a dynamic value would change listeners or listener.security.protocol.map. Kafka
// can change these keys dynamically and gregor cannot, so such a change is rejected instead of ignored. An
// unchanged value is allowed, because some tools write back all settings that they have read.
func (v *Values) FixedAtStart(name, raw string) bool {
	value, err := ParseBroker(name, raw)
	return err == nil && fixedAtStart(v.cur.Load().static, name, value)
}

func fixedAtStart(static map[string]setting, name string, value Value) bool {
	if name != "listeners" && name != "listener.security.protocol.map" {
		return false
	}
	if s, ok := static[name]; ok {
		return s.value.Raw != value.Raw
	}
	return (&layers{static: static}).defaultOf(BrokerKey(name)).Raw != value.Raw
}

// stack puts dynamic settings above the static ones.
func stack(static map[string]setting, all []dynamicSetting) *layers {
	cluster, broker := make(map[string]Value), make(map[string]Value)
	for _, d := range all {
		if d.level == DynamicBroker {
			broker[d.name] = d.value
		} else {
			cluster[d.name] = d.value
		}
	}
	return resolve(static, cluster, broker)
}

// problem is the first contradiction, nil if there is none.
func (l *layers) problem() error {
	v := new(Values)
	v.cur.Store(l)
	if errs := v.check(); len(errs) > 0 {
		return errs[0]
	}
	return nil
}

// fitting adds one dynamic setting after the other as long as all fit together,
// and returns an error for each that never does.
func fitting(static map[string]setting, all []dynamicSetting) (*layers, []error) {
	var taken []dynamicSetting
	l := stack(static, nil)
	for again := true; again; {
		again = false
		rest := all[:0:0]
		for _, d := range all {
			next := stack(static, append(taken[:len(taken):len(taken)], d))
			if d.err = next.problem(); d.err != nil {
				rest = append(rest, d)
				continue
			}
			taken, l, again = append(taken, d), next, true
		}
		all = rest
	}
	errs := make([]error, 0, len(all))
	for _, d := range all {
		var cause *LineError
		if errors.As(d.err, &cause) {
			d.err = cause.Err
		}
		errs = append(errs, &LineError{Origin: Origin{Level: d.level}, Key: d.name, Err: d.err})
	}
	return l, errs
}

// threadSteps refuses to change a number of threads to less than half or more than
// double of what it is, as Kafka does: a slip of the finger would stall the broker.
func threadSteps(now, then *layers, changed []string) error {
	for _, name := range changed {
		i := index(brokerKeys, name)
		if i < 0 || !threadCount(name) {
			continue
		}
		was, is := now.effective[i].num, then.effective[i].num
		problem := ""
		switch {
		case is == was:
		case is < 1:
			problem = "value should be at least 1"
		case is < was/2:
			problem = fmt.Sprintf("value should be at least half the current value %d", was)
		case is > was*2:
			problem = fmt.Sprintf("value should not be greater than double the current value %d", was)
		}
		if problem != "" {
			return fmt.Errorf("Dynamic thread count update validation failed for %s=%d, %s", name, is, problem)
		}
	}
	return nil
}

func threadCount(name string) bool {
	switch name {
	case "num.io.threads", "num.network.threads", "num.replica.fetchers", "num.recovery.threads.per.data.dir", "background.threads",
		"log.cleaner.threads", "remote.log.reader.threads", "remote.log.manager.copier.thread.pool.size",
		"remote.log.manager.expiration.thread.pool.size", "remote.log.manager.follower.thread.pool.size":
		return true
	}
	return false
}
