package kafka

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/aclcheck"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
)

// Without one of principalOptions, a removal takes all ACLs of its resources.
var principalOptions = []string{"allow-principal", "deny-principal"}

var aclsTool = tool{
	name:  "kafka-acls",
	does:  "List, add and remove ACLs",
	about: "This tool helps to manage acls on kafka.",
	options: []option{
		{name: "bootstrap-server", value: "host:port", about: "The bootstrap servers."},
		{name: "bootstrap-controller", value: "host:port", about: "The bootstrap controllers."},
		{name: "command-config", value: "file", optional: true, about: "Properties of the client."},
		{name: "list", about: "List ACLs."},
		{name: "add", about: "Add ACLs."},
		{name: "remove", about: "Remove ACLs."},
		{name: "topic", value: "topic", about: "A topic, or * for all topics. The options for resources may be repeated."},
		{name: "group", value: "group", about: "A group."},
		{name: "cluster", about: "The cluster."},
		{name: "transactional-id", value: "id", about: "A transactional id."},
		{name: "delegation-token", value: "token", about: "A delegation token."},
		{name: "user-principal", value: "user", about: "A user for whom others may create delegation tokens."},
		{name: "resource-pattern-type", value: "type", initial: "LITERAL", about: "literal or prefixed; to list or remove also any or match."},
		{name: "operation", narrows: principalOptions, value: "operation", initial: "All", about: "The operation to allow or deny, such as Read."},
		{name: "allow-principal", value: "User:name", about: "The principal to allow."},
		{name: "deny-principal", value: "User:name", about: "The principal to deny."},
		{name: "allow-host", narrows: principalOptions, value: "host", about: "The address from which --allow-principal is allowed; all addresses by default."},
		{name: "deny-host", narrows: principalOptions, value: "host", about: "The address from which --deny-principal is denied; all addresses by default."},
		{name: "principal", value: "User:name", optional: true, about: "List only the ACLs of this principal."},
		{name: "producer", narrows: principalOptions, about: "The ACLs that a producer needs for --topic and --transactional-id."},
		{name: "consumer", narrows: principalOptions, about: "The ACLs that a consumer needs for --topic and --group."},
		{name: "idempotent", about: "With --producer: idempotent writes."},
		{name: "force", about: "Remove ACLs without asking for confirmation."},
	},
	run:    runACLs,
	failed: aclsFailed,
}

func aclsFailed(c *call, err error) int {
	var own *exception
	if errors.As(err, &own) && strings.HasPrefix(own.class, "joptsimple.") {
		fmt.Fprintln(c.Err, own.text)
		return 1
	}
	fmt.Fprintf(c.Out, "Error while executing ACL command: %s\n%s\n\n", message(err), thrown(err))
	return 1
}

// resource is what rules are about.
type resource struct {
	kind    kmsg.ACLResourceType
	name    string
	pattern kmsg.ACLResourcePatternType
}

func (r resource) String() string {
	return fmt.Sprintf("ResourcePattern(resourceType=%s, name=%s, patternType=%s)", r.kind, r.name, r.pattern)
}

// rule is what somebody may or may not do.
type rule struct {
	principal, host string
	operation       kmsg.ACLOperation
	permission      kmsg.ACLPermissionType
}

func (r rule) String() string {
	return fmt.Sprintf("(principal=%s, host=%s, operation=%s, permissionType=%s)", r.principal, r.host, aclcheck.OperationName(r.operation), r.permission)
}

// rules are those of a resource.
type rules struct {
	of  resource
	all []rule
}

func runACLs(ctx context.Context, c *call) error {
	if err := checkACLs(c); err != nil {
		return err
	}
	var wanted []rules
	var err error
	if !c.has("list") {
		if wanted, err = c.rules(); err != nil {
			return err
		}
	}
	admin, end, err := c.admin(ctx, 0)
	if err != nil {
		return err
	}
	defer end()
	switch {
	case c.has("add"):
		warnOfIdleEntries(ctx, c, admin, wanted)
		return addACLs(ctx, c, admin, wanted)
	case c.has("remove"):
		return removeACLs(ctx, c, admin, wanted)
	}
	return listACLs(ctx, c, admin)
}

func checkACLs(c *call) error {
	switch c.given(oneServer...) {
	case 0:
		return misused("One of --bootstrap-server or --bootstrap-controller must be specified")
	case 2:
		return misused("Only one of --bootstrap-server or --bootstrap-controller must be specified")
	}
	if c.given("add", "remove", "list") != 1 {
		return misused("Command must include exactly one action: --list, --add, --remove. ")
	}
	for _, e := range []struct {
		used string
		not  []string
	}{
		{"list", []string{"producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"}},
		{"producer", []string{"operation", "deny-principal", "deny-host"}},
		{"consumer", []string{"operation", "deny-principal", "deny-host"}},
	} {
		if err := c.excluded(e.used, e.not...); err != nil {
			return err
		}
	}
	switch {
	case c.has("principal") && !c.has("list"):
		return misused("The --principal option is only available if --list is set")
	case c.has("producer") && !c.has("topic"):
		return misused("With --producer you must specify a --topic")
	case c.has("idempotent") && !c.has("producer"):
		return misused("The --idempotent option is only available if --producer is set")
	case c.has("consumer") && (c.given("topic", "group") < 2 || !c.has("producer") && c.given("cluster", "transactional-id") > 0):
		return misused("With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option should be specified.")
	}
	for _, principal := range slices.Concat(c.values["allow-principal"], c.values["deny-principal"], c.values["principal"]) {
		if !strings.Contains(principal, ":") {
			return wrongArgument("expected a string in format principalType:principalName but got %s", strings.TrimSpace(principal))
		}
	}
	return nil
}

var theCluster = resource{kmsg.ACLResourceTypeCluster, "kafka-cluster", kmsg.ACLResourcePatternTypeLiteral}

// resources are those that the options name.
func (c *call) resources() ([]resource, error) {
	text, err := c.text("resource-pattern-type")
	if err != nil {
		return nil, err
	}
	pattern, err := kmsg.ParseACLResourcePatternType(text)
	if err != nil || pattern == kmsg.ACLResourcePatternTypeUnknown {
		return nil, misused("Cannot parse argument '%s' of option resource-pattern-type", text)
	}
	var out []resource
	for _, kind := range []struct {
		option string
		kind   kmsg.ACLResourceType
	}{
		{"topic", kmsg.ACLResourceTypeTopic},
		{"group", kmsg.ACLResourceTypeGroup},
		{"transactional-id", kmsg.ACLResourceTypeTransactionalId},
		{"delegation-token", kmsg.ACLResourceTypeDelegationToken},
		{"user-principal", kmsg.ACLResourceTypeUser},
	} {
		for _, name := range c.values[kind.option] {
			if kind.kind != kmsg.ACLResourceTypeTransactionalId { // Kafka's tool keeps the spaces only there
				name = strings.TrimSpace(name)
			}
			out = append(out, resource{kind.kind, name, pattern})
		}
	}
	switch {
	case c.has("idempotent"), c.has("cluster") && (pattern == theCluster.pattern || c.has("list")):
		out = append(out, theCluster)
	case c.has("cluster"):
		// A script that has run against Kafka must not begin to change the cluster's ACLs.
		fmt.Fprintln(c.Err, "warning: as in Kafka, --cluster has no effect unless --resource-pattern-type is literal")
	}
	return out, nil
}

// rules are those that are to be added or removed.
func (c *call) rules() ([]rules, error) {
	all, err := c.resources()
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, misused("You must provide at least one resource: --topic <topic> or --cluster or --group <group> or --delegation-token <Delegation Token ID>")
	}
	if c.has("add") && (all[0].pattern == kmsg.ACLResourcePatternTypeAny || all[0].pattern == kmsg.ACLResourcePatternTypeMatch) {
		return nil, misused("A '--resource-pattern-type' value of '%s' is not valid when adding acls.", all[0].pattern)
	}
	if c.has("add") && slices.ContainsFunc(all, func(r resource) bool { return r.name == "" }) { // before the other resources get their ACLs
		return nil, wrongArgument("Resource name should not be empty")
	}
	given := c.values["operation"]
	if len(given) == 0 {
		given = []string{"All"}
	}
	var operations []kmsg.ACLOperation
	for _, text := range given {
		o, err := requests.ParseOperation(strings.TrimSpace(text))
		if err != nil {
			return nil, wrongArgument("Unknown operation: %s", text)
		}
		operations = append(operations, o)
	}
	role := requests.Role{Producer: c.has("producer"), Idempotent: c.has("idempotent"), Consumer: c.has("consumer")}
	var out []rules
	for _, r := range all {
		may := operations
		if c.given("producer", "consumer") > 0 {
			if may = role.Operations(r.kind); may == nil {
				continue
			}
		}
		for _, o := range may {
			if !slices.Contains(aclcheck.Operations[r.kind], o) && o != kmsg.ACLOperationAll {
				return nil, misused("ResourceType %s only supports operations [%s]", r.kind, joined(append(slices.Clip(aclcheck.Operations[r.kind]), kmsg.ACLOperationAll)))
			}
		}
		one := rules{r, c.entries(may)}
		if c.has("add") && len(one.all) == 0 {
			return nil, misused("You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.")
		}
		out = append(out, one)
	}
	return out, nil
}

// entries are the rules for everybody whom the options name, from everywhere they say.
func (c *call) entries(operations []kmsg.ACLOperation) (out []rule) {
	for _, side := range []struct {
		who, from  string
		permission kmsg.ACLPermissionType
	}{
		{"allow-principal", "allow-host", kmsg.ACLPermissionTypeAllow},
		{"deny-principal", "deny-host", kmsg.ACLPermissionTypeDeny},
	} {
		hosts := c.values[side.from]
		if len(hosts) == 0 {
			hosts = []string{"*"}
		}
		for _, who := range c.values[side.who] {
			for _, host := range hosts {
				for _, o := range operations {
					out = append(out, rule{strings.TrimSpace(who), strings.TrimSpace(host), o, side.permission})
				}
			}
		}
	}
	return out
}

func joined[T fmt.Stringer](all []T) string { return strings.Join(texts(all), ", ") }

func texts[T fmt.Stringer](all []T) (out []string) {
	for _, one := range all {
		out = append(out, one.String())
	}
	return out
}

// found asks for the rules that a resource has. The type "any" stands for all resources.
func found(ctx context.Context, admin *cli.Admin, r resource) ([]rules, error) {
	resources, err := requests.FindACLs(ctx, admin, r.kind, r.name, r.pattern)
	if err != nil {
		return nil, executionFailed(err)
	}
	var out []rules
	for _, one := range resources {
		of := rules{of: resource{one.ResourceType, one.ResourceName, one.ResourcePatternType}}
		for _, a := range one.ACLs {
			of.all = append(of.all, rule{a.Principal, a.Host, a.Operation, a.PermissionType})
		}
		slices.SortFunc(of.all, func(a, b rule) int { return strings.Compare(a.String(), b.String()) })
		out = append(out, of)
	}
	return out, nil
}

func listACLs(ctx context.Context, c *call, admin *cli.Admin) error {
	filters, err := c.resources()
	if err != nil {
		return err
	}
	if len(filters) == 0 {
		filters = []resource{{kmsg.ACLResourceTypeAny, "", kmsg.ACLResourcePatternTypeAny}}
	}
	var all []rules
	for _, f := range filters {
		some, err := found(ctx, admin, f)
		if err != nil {
			return err
		}
		all = append(all, some...)
	}
	slices.SortFunc(all, func(a, b rules) int { return strings.Compare(a.of.String(), b.of.String()) })
	all = slices.CompactFunc(all, func(a, b rules) bool { return a.of == b.of })
	if !c.has("principal") {
		printACLs(c, all, "")
		return nil
	}
	for _, who := range c.values["principal"] {
		fmt.Fprintf(c.Out, "ACLs for principal `%s`\n", who)
		printACLs(c, all, strings.TrimSpace(who))
	}
	return nil
}

func printACLs(c *call, all []rules, principal string) {
	for _, r := range all {
		own := slices.DeleteFunc(slices.Clone(r.all), func(one rule) bool { return principal != "" && one.principal != principal })
		if len(own) > 0 {
			fmt.Fprintf(c.Out, "Current ACLs for resource `%s`:\n\t%s\n\n", r.of, strings.Join(texts(own), "\n\t"))
		}
	}
}

// warnOfIdleEntries tells of options that are taken and then apply to nobody. A denial of that kind leaves
// open what was to be shut.
func warnOfIdleEntries(ctx context.Context, c *call, admin *cli.Admin, wanted []rules) {
	for _, side := range []string{"allow", "deny"} {
		if c.has(side+"-host") && !c.has(side+"-principal") {
			fmt.Fprintf(c.Err, "warning: --%s-host has no effect without --%[1]s-principal\n", side)
		}
	}
	var acls []requests.ACL
	for _, w := range wanted {
		acls = append(acls, w.acls()...)
	}
	for _, problem := range admin.ACLProblems(ctx, acls) {
		fmt.Fprintln(c.Err, "warning:", problem.Text)
	}
}

func (r rules) acls() (acls []requests.ACL) {
	for _, one := range r.all {
		acls = append(acls, one.on(r.of))
	}
	return acls
}

func (r rule) on(of resource) kmsg.CreateACLsRequestCreation {
	return kmsg.CreateACLsRequestCreation{
		ResourceType: of.kind, ResourceName: of.name, ResourcePatternType: of.pattern,
		Principal: r.principal, Host: r.host, Operation: r.operation, PermissionType: r.permission,
	}
}

func addACLs(ctx context.Context, c *call, admin *cli.Admin, wanted []rules) error {
	for _, w := range wanted {
		there, err := found(ctx, admin, w.of)
		if err != nil {
			return err
		}
		var creations []requests.ACL
		var fresh []rule
		for _, one := range w.all {
			if slices.ContainsFunc(there, func(r rules) bool { return slices.Contains(r.all, one) }) {
				fmt.Fprintf(c.Out, "Acl (pattern=%s, entry=%s) already exists.\n", w.of, one)
				continue
			}
			fresh = append(fresh, one)
			creations = append(creations, one.on(w.of))
		}
		if len(fresh) == 0 {
			continue
		}
		fmt.Fprintf(c.Out, "Adding ACLs for resource `%s`: \n \t%s\n\n", w.of, strings.Join(texts(fresh), "\n\t"))
		if _, err := requests.AddACLs(ctx, admin, creations); err != nil {
			return executionFailed(err)
		}
	}
	return nil
}

func removeACLs(ctx context.Context, c *call, admin *cli.Admin, wanted []rules) error {
	input := bufio.NewReader(c.In)
	for _, w := range wanted {
		prompt := fmt.Sprintf("Are you sure you want to delete all ACLs for resource filter `%s`? (y/n)", w.of)
		if len(w.all) > 0 {
			prompt = fmt.Sprintf("Are you sure you want to remove ACLs: \n \t%s\n from resource filter `%s`? (y/n)", strings.Join(texts(w.all), "\n\t"), w.of)
		}
		if !c.has("force") {
			fmt.Fprintln(c.Out, prompt)
			reply, err := input.ReadString('\n')
			if err != nil && strings.TrimSpace(reply) == "" {
				return wrongArgument("The input ended without a confirmation, so these ACLs were not removed. In a script, use --force.")
			}
			if !strings.EqualFold(strings.TrimSpace(reply), "y") {
				continue
			}
		}
		if len(w.all) == 0 {
			w.all = []rule{{operation: kmsg.ACLOperationAny, permission: kmsg.ACLPermissionTypeAny}}
		}
		matched, err := requests.RemoveACLs(ctx, admin, w.acls())
		if err != nil {
			return executionFailed(err)
		}
		if len(matched) == 0 {
			fmt.Fprintf(c.Err, "warning: nothing was removed from `%s`; the principal, host and operation must be as --list shows them\n", w.of)
		}
	}
	return nil
}
