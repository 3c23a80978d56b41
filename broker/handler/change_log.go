package handler

import (
	"fmt"
	"strings"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/apiname"
	"github.com/gregor-broker/gregor/internal/incident"
	"github.com/gregor-broker/gregor/internal/loglimit"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
)

// change is what an administrative request asks for. The metadata does not know who has changed it, so the broker that gets the
// request logs the sender, and the controller logs the effect.
type change struct {
	action   string
	subjects []string
	count    int
	// frequent changes are also made by applications at work, so their lines are limited.
	frequent bool
}

const mostLoggedSubjects = 100

func changeTo[T any](action string, validateOnly bool, list []T, subject func(T) string) *change {
	if validateOnly {
		return nil
	}
	c := &change{action: action, count: len(list)}
	for _, item := range list[:min(len(list), mostLoggedSubjects)] {
		c.subjects = append(c.subjects, text.Clip(subject(item)))
	}
	return c
}

func changeOfOne(action string, subject any) *change {
	return &change{action: action, subjects: []string{text.Clip(fmt.Sprint(subject))}, count: 1}
}

func joined[T any](list []T, text func(T) string) string {
	return strings.Join(changeTo("", false, list, text).subjects, " ")
}

func orElse(text *string, fallback string) string {
	if text == nil {
		return fallback
	}
	return *text
}

// changeOf returns nil for a request that administers nothing. It runs before the gate, which takes denied parts out of the request.
// Subjects have no values of settings and no credentials.
func (b *Broker) changeOf(r *Request) *change {
	switch req := r.Body.(type) {
	case *kmsg.CreateTopicsRequest:
		return changeTo("create topics", req.ValidateOnly, req.Topics, func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic })
	case *kmsg.DeleteTopicsRequest:
		if req.Version < 6 {
			return changeTo("delete topics", false, req.TopicNames, strings.Clone)
		}
		return changeTo("delete topics", false, req.Topics, func(t kmsg.DeleteTopicsRequestTopic) string { return b.nameOf(orElse(t.Topic, ""), t.TopicID) })
	case *kmsg.CreatePartitionsRequest:
		return changeTo("add partitions", req.ValidateOnly, req.Topics, func(t kmsg.CreatePartitionsRequestTopic) string { return t.Topic })
	case *kmsg.DeleteRecordsRequest:
		c := changeTo("delete records", false, req.Topics, func(t kmsg.DeleteRecordsRequestTopic) string {
			return t.Topic + " " + joined(t.Partitions, func(p kmsg.DeleteRecordsRequestTopicPartition) string { return fmt.Sprint(p.Partition, ":", p.Offset) })
		})
		c.frequent = true
		return c
	case *kmsg.AlterConfigsRequest:
		return changeTo("replace settings", req.ValidateOnly, req.Resources, func(res kmsg.AlterConfigsRequestResource) string {
			return res.ResourceType.String() + " " + res.ResourceName
		})
	case *kmsg.IncrementalAlterConfigsRequest:
		return changeTo("change settings", req.ValidateOnly, req.Resources, func(res kmsg.IncrementalAlterConfigsRequestResource) string {
			return res.ResourceType.String() + " " + res.ResourceName
		})
	case *kmsg.WriteTxnMarkersRequest:
		if b.FromNode(r.Conn, r.Header.ClientID) {
			return nil
		}
		c := changeTo("end the transactions of producers", false, req.Markers, func(m kmsg.WriteTxnMarkersRequestMarker) string { return fmt.Sprint(m.ProducerID) })
		c.frequent = true
		return c
	case *kmsg.OffsetCommitRequest:
		return b.changeOfOffsets(r, req)
	case *kmsg.DeleteGroupsRequest:
		return changeTo("delete groups", false, req.Groups, strings.Clone)
	case *kmsg.OffsetDeleteRequest:
		return changeTo("delete offsets", false, req.Topics, func(t kmsg.OffsetDeleteRequestTopic) string { return req.Group + ": " + t.Topic })
	case *kmsg.AlterShareGroupOffsetsRequest:
		return changeOfOne("set offsets", req.GroupID)
	case *kmsg.DeleteShareGroupOffsetsRequest:
		return changeOfOne("delete offsets", req.GroupID)
	}
	if c := changeOfAccess(r.Body); c != nil {
		return c
	}
	return changeOfCluster(r.Body)
}

// changeOfOffsets finds resets. A consumer that assigns its own partitions sends the same request all the time, so only the first
// one of a connection and group counts.
func (b *Broker) changeOfOffsets(r *Request, req *kmsg.OffsetCommitRequest) *change {
	if req.Generation >= 0 || r.Conn.setOffsetsOf == req.Group {
		return nil
	}
	r.Conn.setOffsetsOf = strings.Clone(req.Group)
	c := changeTo("set offsets", false, req.Topics, func(t kmsg.OffsetCommitRequestTopic) string {
		return req.Group + ": " + b.nameOf(t.Topic, t.TopicID) + " " +
			joined(t.Partitions, func(p kmsg.OffsetCommitRequestTopicPartition) string { return fmt.Sprint(p.Partition, ":", p.Offset) })
	})
	c.frequent = true
	return c
}

func changeOfAccess(req kmsg.Request) *change {
	switch req := req.(type) {
	case *kmsg.CreateACLsRequest:
		return changeTo("add ACLs", false, req.Creations, func(c kmsg.CreateACLsRequestCreation) string {
			return fmt.Sprint(c.Principal, " on ", c.ResourceType, " ", c.ResourceName)
		})
	case *kmsg.DeleteACLsRequest:
		return changeTo("remove ACLs", false, req.Filters, func(f kmsg.DeleteACLsRequestFilter) string {
			return fmt.Sprint(orElse(f.Principal, "(any)"), " on ", f.ResourceType, " ", orElse(f.ResourceName, "(any)"))
		})
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		var users []string
		for _, u := range req.Upsertions {
			users = append(users, u.Name)
		}
		for _, d := range req.Deletions {
			users = append(users, d.Name)
		}
		return changeTo("change users", false, users, strings.Clone)
	case *kmsg.AlterClientQuotasRequest:
		return changeTo("change quotas", req.ValidateOnly, req.Entries, func(e kmsg.AlterClientQuotasRequestEntry) string {
			return joined(e.Entity, func(part kmsg.AlterClientQuotasRequestEntryEntity) string {
				return part.Type + "=" + orElse(part.Name, "(default)")
			})
		})
	case *kmsg.CreateDelegationTokenRequest:
		return changeOfOne("create a delegation token", orElse(req.OwnerPrincipalName, "(own)"))
	case *kmsg.RenewDelegationTokenRequest:
		return &change{action: "renew a delegation token"}
	case *kmsg.ExpireDelegationTokenRequest:
		return &change{action: "expire a delegation token"}
	}
	return nil
}

func changeOfCluster(req kmsg.Request) *change {
	switch req := req.(type) {
	case *kmsg.ElectLeadersRequest:
		action := "elect preferred leaders"
		if req.ElectionType != 0 {
			action = "elect unclean leaders"
		}
		return changeTo(action, false, req.Topics, func(t kmsg.ElectLeadersRequestTopic) string { return t.Topic })
	case *kmsg.AlterPartitionAssignmentsRequest:
		return changeTo("reassign partitions", false, req.Topics, func(t kmsg.AlterPartitionAssignmentsRequestTopic) string { return t.Topic })
	case *kmsg.AlterReplicaLogDirsRequest:
		return changeTo("move replicas to log directories", false, req.Dirs, func(d kmsg.AlterReplicaLogDirsRequestDir) string { return d.Dir })
	case *kmsg.UpdateFeaturesRequest:
		return changeTo("change features", req.ValidateOnly, req.FeatureUpdates, func(u kmsg.UpdateFeaturesRequestFeatureUpdate) string { return u.Feature })
	case *kmsg.UnregisterBrokerRequest:
		return changeOfOne("unregister a broker", req.BrokerID)
	case *kmsg.UnregisterControllerRequest:
		return changeOfOne("unregister a controller", req.ControllerID)
	case *kmsg.AddRaftVoterRequest:
		return changeOfOne("add a voter", req.VoterID)
	case *kmsg.RemoveRaftVoterRequest:
		return changeOfOne("remove a voter", req.VoterID)
	}
	return nil
}

func (b *Broker) nameOf(topic string, id metadata.ID) string {
	if name, known := topicName(b.Cluster.Image(), topic == "", topic, id); known {
		return name
	}
	return metadata.FormatID(id)
}

// logChange logs who has asked for a change. Requests with errors have a limit, so that no client without permissions floods the log.
func (b *Broker) logChange(r *Request, resp kmsg.Response) {
	c := r.change
	if c == nil || resp == nil {
		return
	}
	var errs []string
	for _, f := range findFailures(b.Cluster.Image(), resp) {
		errs = append(errs, text.Clip(strings.Join(append([]string{f.Code}, f.About...), " ")))
	}
	log := b.Log
	if c.frequent || errs != nil {
		log = loglimit.WithInfo(log)
	}
	if errs != nil {
		log = log.With().Strs("errors", errs).Logger()
	}
	c.log(log, r)
}

func (c *change) log(log zerolog.Logger, r *Request) {
	line := log.Info().Strs("subjects", c.subjects)
	if more := c.count - len(c.subjects); more > 0 {
		line.Int("more", more)
	}
	line.Str("principal", r.Conn.Principal).Str("from", r.Conn.RemoteHost).Str("client_id", text.Clip(r.Header.ClientID)).
		Str("request", apiname.Of(r.Header.Key)).Msg("a client asked to " + c.action)
}

// logAutomaticCreation logs whose request has created topics as a side effect.
func (b *Broker) logAutomaticCreation(r *Request, results []metadata.TopicResult) {
	var created []string
	for _, res := range results {
		if res.Err == nil {
			created = append(created, res.Name)
			in := r.incident(incident.TopicCreated)
			in.Topic = res.Name
			b.Incidents.Add(in, metadata.FormatID(res.ID))
		}
	}
	if created != nil {
		changeTo("create topics automatically", false, created, strings.Clone).log(b.Log, r)
	}
}
