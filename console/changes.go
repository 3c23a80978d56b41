package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/topicrule"
	"github.com/gregor-broker/gregor/protocol"
)

// Changes come by POST only, from pages of this site (http.CrossOriginProtection), and go the
// way of a client's request. A form that was refused is shown again as it was filled in.

var errReadOnly = &failure{http.StatusForbidden, "This console shows and changes nothing: console.read.only is set."}

// preparing is a page that is there for a change only.
func preparing(form page) page {
	return func(v *visit) (*view, error) {
		if v.site.o.ReadOnly {
			return nil, errReadOnly
		}
		const mostForm = 2 << 20
		v.Body = http.MaxBytesReader(nil, v.Body, mostForm)
		if err := v.ParseForm(); err != nil {
			return nil, &failure{http.StatusBadRequest, "The form could not be read: " + err.Error()}
		}
		return form(v)
	}
}

// changing is a page that answers a form. On success it leads to another one; an error is
// shown with the form that form makes, or alone where that is nil.
func changing(change func(v *visit) (next string, err error), form page) page {
	return preparing(func(v *visit) (*view, error) {
		next, err := change(v)
		if err == nil {
			return &view{redirect: next}, nil
		}
		if form == nil {
			return nil, err
		}
		v.notices = slices.Insert(v.notices, 0, v.explain(err))
		// The change may have used up the visit's time.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(v.Context()), brokerTimeout)
		defer cancel()
		v.Request = v.WithContext(ctx)
		shown, err := form(v)
		if shown != nil {
			shown.status, shown.Reloads = http.StatusConflict, false
		}
		return shown, err
	})
}

// explain says what became of a change that failed.
func (v *visit) explain(err error) string {
	result := "The change may or may not have been applied, so check before you repeat it: "
	switch kind := outcome.Of(err); {
	case kind == outcome.Refused || !v.sentChange.Load():
		result = "Nothing was changed: "
	case kind == outcome.PartlyDone:
		result = "The change was only partly applied: "
	}
	return outcome.Explain(result+reason(err), err)
}

// done are the texts by which a page confirms a change; the address names one.
var done = map[string]string{
	"created": "The topic was created.", "deleted": "The topic was deleted.", "set": "The setting was applied.", "grown": "The partitions were added.",
	"emptied": "All records were deleted.", "written": "The record was written.", "reset": "The offsets were set.", "group-deleted": "The group was deleted.",
	"registered": "The schema is registered.", "schema-deleted": "The schema was deleted.", "acl-created": "The ACLs were added.", "acl-deleted": "The ACL was removed.",
	"password-set": "The password was set.", "password-deleted": "The password was removed.", "quota-set": "The quota was applied.", "quota-removed": "The quota was removed.",
	"ending": "The transaction is being ended.", "aborted": "The transaction was aborted.",
	"draining": "The drain was started.", "maintenance": "The broker is in maintenance.", "normal": "The broker is in normal service.",
	"paused": "The balancer is paused.", "resumed": "The balancer is no longer paused.",
}

func topicURL(name, rest string) string { return "/ui/topics/" + name + rest }

func newTopicForm(v *visit) (*view, error) {
	form := map[string]string{"Name": v.FormValue("name"), "Partitions": v.FormValue("partitions"), "Replicas": v.FormValue("replicas"), "Settings": v.FormValue("settings")}
	return &view{template: "newtopic", Title: "New topic", Section: "topics", Body: form}, nil
}

// amount reads a number that may be left out; then it is -1, the broker's default.
func amount(typed, what string) (int32, error) {
	if typed = strings.TrimSpace(typed); typed == "" {
		return -1, nil
	}
	n, err := text.ParseNumber(typed, 32)
	if err != nil || n < 1 {
		return 0, &failure{http.StatusBadRequest, "“" + typed + "” is no number of " + what + "."}
	}
	return int32(n), nil
}

func createTopic(v *visit) (string, error) {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = strings.TrimSpace(v.FormValue("name"))
	var err error
	if t.NumPartitions, err = amount(v.FormValue("partitions"), "partitions"); err != nil {
		return "", err
	}
	replicas, err := amount(v.FormValue("replicas"), "replicas")
	if err != nil {
		return "", err
	}
	t.ReplicationFactor = int16(min(replicas, 1<<15-1))
	for line := range strings.Lines(v.FormValue("settings")) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		if !ok {
			return "", &failure{http.StatusBadRequest, "“" + line + "” is no setting: key=value is expected."}
		}
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name = strings.TrimSpace(key)
		c.Value = new(text.PlainValue(c.Name, value))
		t.Configs = append(t.Configs, c)
	}
	changes, _, err := requests.CreateTopics(v.Context(), v.ownBroker(), brokerTimeout, t)
	return topicURL(t.Topic, "/partitions?done=created"), requests.FirstError(changes, err)
}

// named are the topics of a request that changes one, whose name is in the address.
func (v *visit) named() (string, error) {
	t, err := v.topic(v.PathValue("topic"))
	if err != nil {
		return "", err
	}
	return t.Name, nil
}

// confirmed is named, for a change that makes the viewer type the topic's name.
func (v *visit) confirmed() (string, error) {
	name, err := v.named()
	if err == nil && v.trimmed("confirm") != name {
		return "", &failure{http.StatusBadRequest, "The name that was typed is not that of the topic."}
	}
	return name, err
}

func deleteTopic(v *visit) (string, error) {
	name, err := v.confirmed()
	if err != nil {
		return "", err
	}
	return "/ui/topics?done=deleted", requests.FirstError(requests.DeleteTopics(v.Context(), v.ownBroker(), brokerTimeout, name))
}

// emptyTopic deletes the records that there are now.
func emptyTopic(v *visit) (string, error) {
	name, err := v.confirmed()
	if err != nil {
		return "", err
	}
	if !v.topicRow(v.img.Topic(name)).Deletes() {
		return "", errors.New("Records can be deleted only if cleanup.policy includes delete.")
	}
	ends := map[int32]map[protocol.TopicPartition]int64{}
	for id, p := range v.img.Topic(name).Partitions {
		if p.Leader < 0 {
			return "", fmt.Errorf("%s-%d has no leader.", name, id)
		}
		if ends[p.Leader] == nil {
			ends[p.Leader] = map[protocol.TopicPartition]int64{}
		}
		ends[p.Leader][protocol.TopicPartition{Topic: name, Partition: int32(id)}] = -1 // all up to the high watermark
	}
	results := slices.Repeat([]error{errors.New("Not all brokers responded.")}, len(v.img.Topic(name).Partitions))
	var asking sync.WaitGroup
	for leader, before := range ends {
		asking.Go(func() {
			deletions, err := requests.Purge(v.Context(), requestor{v, leader}, before, brokerTimeout)
			if err != nil {
				v.noticeNoResponse(leader, err)
			}
			for _, d := range deletions {
				if results[d.Partition] = d.Err; errors.Is(d.Err, kerr.PolicyViolation) { // the response has no message
					results[d.Partition] = failed(kerr.PolicyViolation.Code, new(v.img.TopicRules(name).Denial(topicrule.Purge, name)))
				}
			}
		})
	}
	asking.Wait()
	var tally outcome.Tally
	for id, err := range results {
		tally.Add(name+"-"+strconv.Itoa(id), err)
	}
	return topicURL(name, "/partitions?done=emptied"), tally.Err()
}

// setSetting sets a topic's setting, or with the button "reset" takes it back.
func setSetting(v *visit) (string, error) {
	name, err := v.named()
	if err != nil {
		return "", err
	}
	key := v.FormValue("key")
	var value *string
	if v.FormValue("reset") == "" {
		value = new(text.PlainValue(key, v.FormValue("value")))
	}
	return topicURL(name, "/settings?done=set"), requests.AlterSettingsOf(v.Context(), v.ownBroker(), topicResource, name, requests.Set(key, value))
}

func addPartitions(v *visit) (string, error) {
	name, err := v.named()
	if err != nil {
		return "", err
	}
	count, err := amount(v.FormValue("count"), "partitions")
	if err != nil {
		return "", err
	}
	changes, err := requests.AddPartitions(v.Context(), v.ownBroker(), brokerTimeout, false, requests.Growth{Topic: name, Count: count})
	return topicURL(name, "/partitions?done=grown"), requests.FirstError(changes, err)
}
