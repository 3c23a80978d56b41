package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
)

var configsTool = tool{
	name:  "kafka-configs",
	does:  "Show and change settings, quotas and SCRAM credentials",
	about: "This tool helps to manipulate and describe entity config for a topic, client, user, broker, ip, client-metrics or group",
	options: []option{
		{name: "bootstrap-server", value: "host:port", about: "The bootstrap servers."},
		{name: "bootstrap-controller", value: "host:port", about: "The bootstrap controllers."},
		{name: "command-config", value: "file", about: "Properties of the client."},
		{name: "describe", about: "Show the configuration that was set."},
		{name: "all", about: "Show defaults and the server's own configuration, too."},
		{name: "alter", about: "Change the configuration."},
		{name: "add-config", value: "k1=v1,k2=[v2,v3]", about: "What to set. Brackets keep values with commas together."},
		{name: "add-config-file", value: "file", about: "The same from a file of properties."},
		{name: "delete-config", value: "k1,k2", separator: ',', about: "The settings to reset to their defaults."},
		{name: "entity-type", value: "type", about: "topics, clients, users, brokers, broker-loggers, ips, client-metrics or groups."},
		{name: "entity-name", value: "name", about: "The name of the entity."},
		{name: "entity-default", about: "The default of clients, users, brokers or ips."},
		{name: "topic", value: "topic", about: "A topic."},
		{name: "client", value: "client.id", about: "A client."},
		{name: "client-defaults", about: "The default of all clients."},
		{name: "user", value: "user", about: "A user."},
		{name: "user-defaults", about: "The default of all users."},
		{name: "broker", value: "id", about: "A broker."},
		{name: "broker-defaults", about: "The default of all brokers."},
		{name: "broker-logger", value: "id", about: "The loggers of a broker."},
		{name: "ip", value: "address", about: "An address."},
		{name: "ip-defaults", about: "The default of all addresses."},
		{name: "group", value: "group", about: "A group."},
		{name: "client-metrics", value: "name", about: "A subscription to metrics of clients."},
	},
	run:    runConfigs,
	failed: configsFailed,
}

const invalidConfiguration = "org.apache.kafka.common.errors.InvalidConfigurationException"

func configsFailed(c *call, err error) int {
	var own *exception
	if errors.As(err, &own) && (own.class == illegalArgument || own.class == invalidConfiguration || strings.HasPrefix(own.class, "joptsimple.")) || errors.Is(err, kerr.UnsupportedVersion) {
		fmt.Fprintln(c.Err, message(err))
		return 1
	}
	fmt.Fprintf(c.Err, "Error while executing config command with args '%s'\n%s\n", withoutSecrets(c.args), thrown(executionFailed(err)))
	return 1
}

// secretWords finds the secrets of SCRAM and of plug-ins, whose keys package config does not know.
var secretWords = regexp.MustCompile(`(?i)(scram-|passw|secret|token|credential).*=`)

// withoutSecrets joins the arguments, and hides each that sets a secret.
func withoutSecrets(args []string) string {
	shown := slices.Clone(args)
	for i, arg := range args {
		words := strings.FieldsFunc(arg, func(r rune) bool { return r == ',' || r == '=' })
		if secretWords.MatchString(arg) || strings.Contains(arg, "=") && slices.ContainsFunc(words, cli.IsSecretSetting) {
			shown[i] = "[hidden]"
		}
	}
	return strings.Join(shown, " ")
}

// entity is what a configuration belongs to. An empty name stands for the default.
type entity struct{ kind, name string }

func (e entity) singular() string { return strings.TrimSuffix(e.kind, "s") }

// target is what a call is about.
type target struct {
	kinds, names []string
}

func (t *target) first() entity {
	e := entity{kind: t.kinds[0]}
	if len(t.names) > 0 {
		e.name = t.names[0]
	}
	return e
}

var entityKinds = []string{"broker-loggers", "topics", "clients", "users", "brokers", "ips", "client-metrics", "groups"}

// entityFlags are the short ways to name an entity.
var entityFlags = [][2]string{
	{"topic", "topics"},
	{"client", "clients"},
	{"user", "users"},
	{"broker", "brokers"},
	{"broker-logger", "broker-loggers"},
	{"ip", "ips"},
	{"client-metrics", "client-metrics"},
	{"group", "groups"},
	{"client-defaults", "clients"},
	{"user-defaults", "users"},
	{"broker-defaults", "brokers"},
	{"ip-defaults", "ips"},
}

func (c *call) target() (*target, error) {
	t := &target{kinds: slices.Clone(c.values["entity-type"])}
	named := c.values["entity-name"]
	for _, name := range c.order {
		switch name {
		case "entity-name":
			t.names, named = append(t.names, named[0]), named[1:]
		case "entity-default":
			t.names = append(t.names, "")
		}
	}
	for _, f := range entityFlags {
		if !c.has(f[0]) {
			continue
		}
		name, err := c.text(f[0])
		if err != nil {
			return nil, err
		}
		t.kinds, t.names = append(t.kinds, f[1]), append(t.names, name)
	}
	return t, nil
}

func runConfigs(ctx context.Context, c *call) error {
	t, err := checkConfigs(c)
	if err != nil {
		return err
	}
	if c.has("alter") && len(t.kinds) != len(t.names) {
		return wrongArgument("An entity name must be specified for every entity type")
	}
	admin, end, err := c.admin(ctx, 0)
	if err != nil {
		return err
	}
	defer end()
	if c.has("describe") {
		return describeConfigs(ctx, c, admin, t)
	}
	for _, option := range []string{"entity-name", "client", "user", "broker", "ip"} {
		if slices.Contains(c.values[option], "") {
			fmt.Fprintf(c.Err, "warning: as in Kafka, an empty --%s means the default of all entities of that type\n", option)
		}
	}
	if err := alterConfigs(ctx, c, admin, t); err != nil {
		return err
	}
	if e := t.first(); e.name == "" {
		fmt.Fprintf(c.Out, "Completed updating default config for %s in the cluster.\n", e.kind)
	} else {
		fmt.Fprintf(c.Out, "Completed updating config for %s %s.\n", e.singular(), e.name)
	}
	return nil
}

func checkConfigs(c *call) (*target, error) {
	if c.given("alter", "describe") != 1 {
		return nil, misused("Command must include exactly one action: --describe, --alter")
	}
	if err := c.excluded("describe", "add-config", "delete-config"); err != nil {
		return nil, err
	}
	t, err := c.target()
	if err != nil {
		return nil, err
	}
	twice := func(i int, kind string) bool { return slices.Index(t.kinds, kind) != i }
	for i, kind := range t.kinds {
		if twice(i, kind) {
			return nil, wrongArgument("Duplicate entity type(s) specified: %s", kind)
		}
	}
	switch c.given("bootstrap-server", "bootstrap-controller") {
	case 0:
		return nil, wrongArgument("Either --bootstrap-server or --bootstrap-controller must be specified.")
	case 2:
		return nil, wrongArgument("Only one of --bootstrap-server or --bootstrap-controller can be specified")
	}
	for _, kind := range t.kinds {
		if !slices.Contains(entityKinds, kind) {
			return nil, wrongArgument("Invalid entity type %s, the entity type must be one of %s with a --bootstrap-server or --bootstrap-controller argument", kind, strings.Join(entityKinds, ", "))
		}
	}
	switch {
	case len(t.kinds) == 0:
		return nil, wrongArgument("At least one entity type must be specified")
	case len(t.kinds) > 2, len(t.kinds) == 2 && (!slices.Contains(t.kinds, "users") || !slices.Contains(t.kinds, "clients")):
		return nil, wrongArgument("Only 'users' and 'clients' entity types may be specified together")
	}
	if c.given("entity-name", "entity-type", "entity-default") > 0 && slices.ContainsFunc(entityFlags, func(f [2]string) bool { return c.has(f[0]) }) {
		return nil, wrongArgument("--entity-{type,name,default} should not be used in conjunction with specific entity flags")
	}
	return t, checkEntities(c, t)
}

func checkEntities(c *call, t *target) error {
	kind := t.kinds[0]
	named := slices.ContainsFunc(t.names, func(name string) bool { return name != "" })
	for _, name := range t.names {
		if name == "" {
			continue
		}
		switch kind {
		case "brokers", "broker-loggers":
			if _, err := strconv.ParseInt(name, 10, 32); err != nil {
				return wrongArgument("The entity name for %s must be a valid integer broker id, but it is: %s", kind, name)
			}
		case "ips":
			if _, err := net.LookupHost(name); err != nil {
				return wrongArgument("The entity name for ips must be a valid IP or resolvable host, but it is: %s", name)
			}
		}
	}
	defaults := slices.Contains([]string{"users", "clients", "brokers", "ips"}, kind)
	if c.has("describe") {
		switch {
		case !defaults && c.has("entity-default"):
			return wrongArgument("--entity-default must not be specified with --describe of %s", kind)
		case kind == "broker-loggers" && !named:
			return wrongArgument("An entity name must be specified with --describe of %s", kind)
		}
		return nil
	}
	switch {
	case defaults && len(t.names) == 0:
		return wrongArgument("An entity-name or default entity must be specified with --alter of users, clients, brokers or ips")
	case !defaults && !named:
		return wrongArgument("An entity name must be specified with --alter of %s", kind)
	case c.given("add-config", "add-config-file") == 2:
		return wrongArgument("Only one of --add-config or --add-config-file must be specified")
	case c.given("add-config", "add-config-file", "delete-config") == 0:
		return wrongArgument("At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter")
	}
	return nil
}

var configKey = regexp.MustCompile(`^[$a-zA-Z0-9._-]*$`)

// added are the configurations to set.
func (c *call) added() (map[string]string, error) {
	file, err := c.text("add-config-file")
	if err != nil {
		return nil, err
	}
	if c.has("add-config-file") && file == "" {
		return nil, wrongArgument("--add-config-file needs the name of a file")
	}
	props, err := c.LoadVerbatim(file)
	if err != nil {
		return nil, err
	}
	text, err := c.text("add-config")
	if err != nil {
		return nil, err
	}
	if c.has("add-config") {
		for _, pair := range listed(outside(text, ',')) {
			parts := outside(pair, '=')
			if len(parts) != 2 {
				return nil, wrongArgument("Invalid entity config: all configs to be added must be in the format \"key=val\" or  \"key=[val1,val2]\" to group values which contain commas.")
			}
			props[strings.TrimSpace(parts[0])] = strings.TrimSpace(strings.NewReplacer("[", "", "]", "").Replace(parts[1]))
		}
	}
	for key := range props {
		if !configKey.MatchString(key) {
			return nil, wrongArgument("Invalid character found for config key: %s", key)
		}
	}
	return props, nil
}

// outside splits a text at a separator where it is not in brackets.
func outside(text string, separator byte) []string {
	var parts []string
	from := 0
	for i := range len(text) {
		if text[i] != separator {
			continue
		}
		if next := strings.IndexAny(text[i:], "[]"); next >= 0 && text[i+next] == ']' {
			continue
		}
		parts, from = append(parts, text[from:i]), i+1
	}
	return append(parts, text[from:])
}

// checkBrokerKeys warns of topic settings, and fails if nothing else is added. Brokers store any key, as it may be a plug-in's.
func (c *call) checkBrokerKeys(add map[string]string) error {
	const problem = "%s is a topic setting, and has no effect on a broker. Use the broker's name for it, such as log.retention.ms for retention.ms."
	useless := slices.DeleteFunc(slices.Sorted(maps.Keys(add)), func(key string) bool { return !cli.IsOnlyTopicSetting(key) })
	if len(useless) > 0 && len(useless) == len(add) {
		return wrongArgument(problem, useless[0])
	}
	for _, key := range useless {
		fmt.Fprintf(c.Err, "warning: "+problem+"\n", key)
	}
	return nil
}

func alterConfigs(ctx context.Context, c *call, admin *cli.Admin, t *target) error {
	add, err := c.added()
	if err != nil {
		return err
	}
	var remove []string
	for _, key := range c.values["delete-config"] {
		remove = append(remove, strings.TrimSpace(key))
	}
	e := t.first()
	switch e.kind {
	case "users", "clients", "ips":
		c.warnOfUserMistakes(t, add)
		return alterQuotas(ctx, admin, t, add, remove)
	case "brokers":
		if err := c.checkBrokerKeys(add); err != nil {
			return err
		}
	case "broker-loggers":
		found, err := entityConfigs(ctx, admin, []entity{e})
		if err != nil {
			return err
		}
		var unknown []string
		for _, key := range append(slices.Clone(remove), slices.Sorted(maps.Keys(add))...) {
			if !slices.ContainsFunc(found[e], func(f requests.Setting) bool { return f.Name == key }) {
				unknown = append(unknown, key)
			}
		}
		if len(unknown) > 0 {
			return &exception{invalidConfiguration, "Invalid broker logger(s): " + strings.Join(unknown, ",")}
		}
	}
	var changes []requests.SettingChange
	for _, key := range remove {
		changes = append(changes, requests.Set(key, nil))
	}
	for _, key := range slices.Sorted(maps.Keys(add)) {
		changes = append(changes, requests.Set(key, new(add[key])))
	}
	return requests.AlterSettingsOf(ctx, admin, resourceTypes[e.kind], e.name, changes...)
}

var resourceTypes = map[string]kmsg.ConfigResourceType{
	"topics": kmsg.ConfigResourceTypeTopic, "brokers": kmsg.ConfigResourceTypeBroker, "broker-loggers": kmsg.ConfigResourceTypeBrokerLogger,
	"client-metrics": kmsg.ConfigResourceTypeClientMetrics, "groups": kmsg.ConfigResourceTypeGroupConfig,
}
