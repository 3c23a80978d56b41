package config

import "maps"

// testDefaults replace the defaults in a test broker. Its files are never synced, and tests expect a released record at once, as
// Kafka delivers it.
var testDefaults = map[string]Value{
	LogWriteCachingKey:                  {Raw: "true", flag: true},
	groupDefault(releaseBackoffModeKey): {Raw: "off"},
}

// addTestDefaults adds those that the node's own settings lack.
func addTestDefaults(own map[string]setting, origin Origin) {
	for name, value := range testDefaults {
		if _, explicit := own[name]; !explicit {
			own[name] = setting{value: value, origin: origin}
		}
	}
}

// impliedTestDefaults gives them the origin of testing.enable.
func (b *builder) impliedTestDefaults() {
	if testing := b.set["testing.enable"]; testing.value.flag {
		addTestDefaults(b.set, testing.origin)
	}
}

// ImplyTestDefaults gives a broker the defaults of a test broker, whatever testing.enable says.
func (v *Values) ImplyTestDefaults() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.flushImpliesCaching.Store(false)
	now := v.cur.Load()
	static := maps.Clone(now.static)
	addTestDefaults(static, Origin{Level: StaticBroker, Source: "test broker"})
	v.cur.Store(resolve(static, now.cluster, now.broker))
}
