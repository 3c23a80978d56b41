package cluster

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const asked = "Nothing was changed yet"

func TestRuleIsTriedBeforeItRejects(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		const page, reject = "/ui/topics/t/validation", "schema.validation.action=reject&value.schema.validation="
		u.sends(page, reject+"record", asked, "The subject t-value does not exist yet")
		u.sends("/ui/new-schema", "subject=t-value&schema="+tagSchema, "is registered")
		u.sends(page, reject+"json", asked, "needs a JSON Schema, and the newest version of t-value is none")
		u.sends("/ui/topics/t/write", `value={"label":"a"}`, "The record was written")
		u.sends(page, reject+"json", asked, "would reject 1 of the topic’s 1 newest record, such as offset 0 of t-0. The value is invalid")
		u.sends(page, reject+"record&value.schema.subjects=t-vaule", asked, "The subject t-vaule does not exist yet", "which is not in the subject t-vaule")
		u.sends(page, reject+"record&value.schema.subjects=t-vaule&answer=no", "Now: off", `value="t-vaule"`)
		u.sends("/ui/topics/t/settings", "key=value.schema.validation&value=json", asked, "would reject 1 of")
		if page := u.sends(page, reject+"record", "value.schema.validation has changed from the default none to record."); strings.Contains(page, "Rejected") {
			t.Error("a trial was counted")
		}
		u.sends(page, reject+"record", "Nothing needed to change.")
		u.sends(page, "schema.validation.action=report&value.schema.validation=json", "Now: report")
		u.sends(page, reject+"json&answer=yes", "Now: reject")

		u.grant(topicRight(metadata.ACLAll, "n"))
		u.sends("/ui/new-topic", "name=n&settings=key.schema.validation=id", asked, "The subject n-key does not exist yet")
	})
}

func TestTrialRevealsNoHiddenSubject(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		u.sends("/ui/new-schema", `subject=payroll&kind=JSON&schema={"required":["salary"]}`, "is registered")
		u.sends("/ui/new-schema", `subject=lenient&kind=JSON&schema={}`, "is registered")
		u.sends("/ui/topics/t/write", "value={}", "The record was written")
		u.sends("/ui/new-schema", `subject=t-value&schema="int"`, "is registered")
		u.store(topicRight(metadata.ACLAll, "_schemas").entry(metadata.ACLDeny))
		for _, suffix := range []string{"", "*"} {
			question := func(subject string) string {
				return strings.ReplaceAll(u.sends("/ui/topics/t/validation", "value.schema.validation=json&value.schema.subjects="+subject+suffix, asked), subject, "")
			}
			for _, subject := range []string{"payroll", "lenient"} {
				if hidden, absent := question(subject), question("nothing"); hidden != absent {
					t.Errorf("the questions differ:\n%s\n%s", textOf(hidden), textOf(absent))
				}
			}
		}
		u.sends("/ui/topics/t/validation", "value.schema.validation=json", "needs a JSON Schema")
		u.store(topicRight(metadata.ACLRead, "t").entry(metadata.ACLDeny))
		u.sends("/ui/topics/t/validation", "value.schema.validation=json", "t-value does not exist yet, or you may not read it")
	})
}

func TestReceiptsOfSchemas(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		u.sends("/ui/new-schema", `subject=s&schema="int"`, "The schema is registered.", "This schema is now version 1.")
		u.sends("/ui/new-schema", `subject=s&schema="long"`, "The newest version has changed from 1 to 2.")
		u.sends("/ui/new-schema", `subject=s&schema="int"`, "Nothing needed to change.", "This schema stays version 1.", "The newest version stays 2.")
		u.sends("/ui/new-schema", `subject=s&schema="double"`, "This schema is now version 3.")

		remove := u.address(u.sees("/ui/schema?subject=s&version=1"), "/ui/schema/delete?")
		u.sends(remove, "confirm=z&all=1", "Nothing was changed", ">Delete version 1<")
		u.sends(remove, "confirm=s", "Version 1 of s was removed.")
		u.sends(remove, "confirm=s&all=1", "Version 2 of s was removed.", "Version 3 of s was removed.")

		u.sends("/ui/new-schema", "subject=tag&schema="+tagSchema, "is registered")
		u.sends("/ui/new-schema", `subject=tags&references=Tag=tag:1&schema=["Tag"]`, "is registered")
		u.sends("/ui/schema/delete", "subject=tag&confirm=tag", "Nothing was changed: Other schemas refer to it, such as version 1 of tags.")
		u.store(topicRight(metadata.ACLRead, "_schemas/tags").entry(metadata.ACLDeny))
		u.sends("/ui/schema/delete", "subject=tag&confirm=tag", "Nothing was changed: Schemas that you may not read refer to it.")
	})
}

func TestReceiptsOfAccess(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startConsoleUser(t, c)
		u.grant(clusterRight(metadata.ACLAll))
		const (
			user, quota = "/ui/access/user", "/ui/access/quota"
			bob, limit  = "user=bob&password=s3cret&again=s3cret", "user=bob&key=producer_byte_rate&value="
			acl         = "The ACL “allow read” for User:bob from any host on topic t (literal)"
			quotaStays  = "The quota producer_byte_rate for user bob stays 1000000 B/s (1.0 MB/s)."
		)
		u.sends(user, bob, "The password of bob for SCRAM-SHA-512 was added.")
		u.sends(user, bob+"&change=1", "The password of bob for SCRAM-SHA-512 was replaced.")
		const entry = "&permission=allow&operation=read&type=topic&name=t&pattern=literal"
		u.sends("/ui/access/acl", "principal=bob"+entry, acl+" was added.")
		u.sends("/ui/access/acl", "principal=bob"+entry, "Nothing needed to change.")
		u.sends("/ui/access/acl", "principal=svc:orders"+entry, "for User:svc:orders from any host")

		u.sends(quota, limit+"5+MiB/s", "producer_byte_rate = 5242880 B/s (about 5.2 MB/s)")
		u.sends(quota, limit+"1+MB/s", asked, "is 5242880 B/s (about 5.2 MB/s). It would become 1000000 B/s")
		u.sends(quota, limit+"1+MB/s&answer=yes", "has changed from 5242880 B/s (about 5.2 MB/s) to 1000000 B/s")
		u.sends(quota, "every=user&key=request_percentage&value=50%25", "request_percentage = 50%")
		u.sends(quota, "user=eve&key=controller_mutation_rate&value=5/s", "controller_mutation_rate = 5/s")
		for _, query := range []string{"bob", "User:bob"} {
			if page := u.sees("/ui/access?q="+query, `<th scope="row">bob<`, ">user bob<", ">every user<"); strings.Contains(page, "user eve") {
				t.Errorf("%s finds another user's quota", query)
			}
		}

		u.sends(user+"/delete?user=bob", "", asked, acl+" stays.", quotaStays)
		u.sends(user+"/delete?user=bob", "answer=yes", "The password of bob for SCRAM-SHA-256 was removed.", acl+" stays.", quotaStays)
		if page := u.sends(user, bob, asked, "which the new user gets at once", acl, quotaStays, `type="password"`); strings.Contains(page, "s3cret") {
			t.Error("the question has the password")
		}
		u.sends(user, bob+"&answer=yes", "The password was set.", acl+" stays.", quotaStays)
		u.sends(user, "user=*&password=x&again=x", asked, "stands for all users")
		u.sends(user, "user=ANONYMOUS&password=x&again=x", asked, "Every client without a login")
	})
}

func TestWriteAgainFollowsAnEditedKey(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		u.grant(topicRight(metadata.ACLAll, "keyed"))
		u.node.CreateTopic("keyed", 8, 1)
		const write = "/ui/topics/keyed/write"
		partitionOf := func(form string) (id int) {
			record := u.address(u.sends(write, form, "The record was written"), "/ui/topics/keyed/records/")
			if _, err := fmt.Sscanf(record, "/ui/topics/keyed/records/%d/", &id); err != nil {
				t.Fatal(err)
			}
			return id
		}
		ofBob := partitionOf("key=bob&value=1")
		elsewhere := (ofBob + 1) % 8
		if elsewhere == partitionOf("key=ada&value=1") {
			elsewhere = (ofBob + 2) % 8
		}
		record := u.address(u.sends(write, fmt.Sprint("key=ada&value=2&p=", elsewhere)), "/ui/topics/keyed/records/")
		again := u.address(u.sees(record), write+"?")
		form, err := url.ParseQuery(strings.TrimPrefix(again, write+"?"))
		if err != nil {
			t.Fatal(err)
		}
		u.sees(again, `name="original" value="`+form.Get("original")+`"`, `name="p" value=""`)
		if got := partitionOf(form.Encode()); got != elsewhere {
			t.Errorf("the same key went to partition %d, want %d", got, elsewhere)
		}
		form.Set("key", "bob")
		if got := partitionOf(form.Encode()); got != ofBob {
			t.Errorf("the edited key went to partition %d, want %d", got, ofBob)
		}
	})
}

func TestSchemaFieldsReplaceNoTypedValue(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		const write, example, button = "/ui/topics/t/write", "/ui/topics/t/example", "Fill in the schema’s fields"
		if strings.Contains(u.sees(write), button) {
			t.Error("the fields are offered without a schema")
		}
		u.sends("/ui/new-schema", `subject=t-value&schema="long"`, "is registered")
		filled := strings.TrimPrefix(u.address(u.sees(write, button, "\n0</textarea>"), `name="example" value="`), `name="example" value="`)
		u.sends(example, "value=0&example="+filled, "\n0</textarea>")
		u.sends(example, "value=42&example="+filled, "would replace the value that you have typed")
		u.sends(example, "value=42&answer=no", "42</textarea>")
		u.sends(example, "value=42&answer=yes", "\n0</textarea>")
	})
}

// Each broker must read its own change, or it would find nothing changed.
func TestReceiptsOnEveryBroker(t *testing.T) {
	testutil.OnlyInFull(t, "submits a dozen forms on each of three brokers")
	withConsole(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c consoleCluster) {
		for id, n := range c.Nodes() {
			name := fmt.Sprint("t", id)
			topic := "/ui/topics/" + name
			confirms := func(path, form, want string) {
				t.Helper()
				if _, markup := n.Do("POST", path, form, "Content-Type", "application/x-www-form-urlencoded"); !strings.Contains(textOf(markup), want) {
					t.Errorf("broker %d, %s: %q is missing in %s", id, path, want, textOf(markup))
				}
			}
			confirms("/ui/new-topic", "partitions=1&name="+name, "The topic "+name+" with 1 partition and a replication factor of 3 was added.")
			confirms(topic+"/partitions", "count=2", "The number of partitions has changed from 1 to 2.")
			confirms(topic+"/settings", "key=retention.ms&value=3+days", "to 259200000 (3 days).")
			confirms(topic+"/settings", "key=retention.ms&value=72h", "Nothing needed to change. retention.ms stays 259200000 (3 days).")
			confirms("/ui/access/quota", "key=request_percentage&value=5&user="+name, "is now 5%.")
			confirms("/ui/access/user", "password=x&again=x&user=of-"+name, "for SCRAM-SHA-512 was added.")
			confirms("/ui/new-schema", `schema="int"&subject=`+name, "This schema is now version 1.")
			confirms("/ui/balancer/pause", "", "balancer.paused has changed from false to true.")
			confirms("/ui/balancer/resume", "", "balancer.paused has changed from true to false.")
			c.must(kadm.NewClient(c.Client()).CommitAllOffsets(t.Context(), name, kadm.Offsets{name: {0: {At: 5}}}))
			confirms("/ui/group/reset", "to=start&id="+name, "The offset in "+name+"-0 has changed from 5 to 0.")
			confirms("/ui/group/delete", "id="+name, "The group "+name+" was removed.")
			confirms(topic+"/delete", "confirm="+name, "The topic was deleted. The topic "+name+" with 2 partitions")
		}
		c.confirms("/ui/brokers/3/maintain", "", "The mode has changed from normal to maintenance.")
		c.Stop(3)
		c.confirms("/ui/brokers/3/resume", "", "The mode has changed from maintenance to normal. Broker 3 stays down.")
	})
}
