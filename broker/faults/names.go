package faults

import (
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/apiname"
)

// subject is something that requests name, and by which a rule can select them.
type subject struct {
	// own are the fields in which a member or a producer names itself.
	own []string
	// listed are the fields in which a client asks about others, as an admin client does.
	listed []string
	// coordinatorType is the subject's key type in FindCoordinator.
	coordinatorType int8
}

var (
	groups           = subject{own: []string{"Group", "GroupID"}, listed: []string{"Groups", "GroupIDs"}, coordinatorType: 0}
	transactionalIDs = subject{own: []string{"TransactionalID", "TransactionID"}, listed: []string{"TransactionalIDs"}, coordinatorType: 1}
)

// in returns the names in a request. With lookups it includes those that the request only asks about.
func (s subject) in(req kmsg.Request, lookups bool) []string {
	if find, ok := req.(*kmsg.FindCoordinatorRequest); ok && lookups && find.CoordinatorType == s.coordinatorType {
		return append([]string{find.CoordinatorKey}, find.CoordinatorKeys...)
	}
	if req == nil {
		return nil
	}
	return s.within(reflect.ValueOf(req).Elem(), lookups)
}

func (s subject) within(v reflect.Value, lookups bool) (names []string) {
	for i := range v.NumField() {
		f, field := reflect.Indirect(v.Field(i)), v.Type().Field(i).Name
		switch {
		case f.Kind() == reflect.String && slices.Contains(s.own, field):
			names = append(names, f.String())
		case f.Kind() != reflect.Slice || field == "Topics":
		case f.Type().Elem().Kind() == reflect.Struct:
			for j := range f.Len() {
				names = append(names, s.within(f.Index(j), lookups)...)
			}
		case lookups && slices.Contains(s.listed, field):
			names = append(names, f.Interface().([]string)...)
		}
	}
	return names
}

// Sender is the group member or the transactional producer that sends a request. What the request does not name is empty.
type Sender struct {
	Group, MemberID, TransactionalID string
}

// SenderOf reads the sender from a request.
func SenderOf(req kmsg.Request) Sender {
	first := func(s subject) string {
		names := s.in(req, false)
		if i := slices.IndexFunc(names, func(name string) bool { return name != "" }); i >= 0 {
			return names[i]
		}
		return ""
	}
	return Sender{Group: first(groups), MemberID: first(subject{own: []string{"MemberID"}}), TransactionalID: first(transactionalIDs)}
}

// unreached are the APIs whose requests no rule sees, with the reason.
var unreached = func() map[kmsg.Key]string {
	why := map[kmsg.Key]string{
		kmsg.SASLHandshake:    "the broker authenticates a client before it applies rules",
		kmsg.SASLAuthenticate: "the broker authenticates a client before it applies rules",
		kmsg.Envelope:         "rules do not affect requests between brokers",
	}
	for _, key := range []kmsg.Key{
		kmsg.LeaderAndISR, kmsg.StopReplica, kmsg.UpdateMetadata, kmsg.ControlledShutdown, kmsg.Vote, kmsg.BeginQuorumEpoch, kmsg.EndQuorumEpoch,
		kmsg.AlterPartition, kmsg.FetchSnapshot, kmsg.BrokerRegistration, kmsg.BrokerHeartbeat, kmsg.AllocateProducerIDs,
		kmsg.ControllerRegistration, kmsg.AssignReplicasToDirs, kmsg.UpdateRaftVoter,
	} {
		why[key] = "gregor does not serve this API"
	}
	return why
}()

// selectors says by what a rule can select the requests of an API.
type selectors struct{ group, transactionalID, topic bool }

// selectorsOf is derived from the code that matches requests, so that the two cannot disagree.
var selectorsOf = sync.OnceValue(func() map[kmsg.Key]selectors {
	table := map[kmsg.Key]selectors{kmsg.FindCoordinator: {group: true, transactionalID: true}}
	anyTopic := Topics{Meets: func(string, int32) bool { return true }}
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		if req := key.Request(); req != nil && key != kmsg.FindCoordinator {
			fill(reflect.ValueOf(req).Elem())
			table[key] = selectors{len(groups.in(req, true)) > 0, len(transactionalIDs.in(req, true)) > 0, anyTopic.Named(req)}
		}
	}
	return table
})

// fill gives each list of a request one element, and each nullable string a value.
func fill(v reflect.Value) {
	for i := range v.NumField() {
		switch f := v.Field(i); {
		case f.Kind() == reflect.Pointer && f.Type().Elem().Kind() == reflect.String:
			f.Set(reflect.New(f.Type().Elem()))
		case f.Kind() == reflect.Slice:
			f.Set(reflect.MakeSlice(f.Type(), 1, 1))
			if f.Index(0).Kind() == reflect.Struct {
				fill(f.Index(0))
			}
		}
	}
}

// warning says why a rule is probably a mistake, or is empty.
func (r *Rule) warning() string {
	if r.Partition != nil && *r.Partition < 0 {
		return "the rule can never match a partition: partitions are numbered from 0"
	}
	number, ok := apiname.Key(r.API)
	if !ok {
		return "" // TxnOffsetCommit names everything
	}
	key := kmsg.Key(number)
	can, why := selectorsOf()[key], unreached[key]
	switch {
	case why != "":
	case r.Group != "" && !can.group:
		why = r.API + " names no group; use client_id"
	case r.TransactionalID != "" && !can.transactionalID:
		why = r.API + " names no transactional id; use client_id"
	case key == kmsg.FindCoordinator && r.Group != "" && r.TransactionalID != "":
		why = "FindCoordinator names either groups or transactional ids"
	case r.Topic != "" && !can.topic:
		why = r.API + " has no list of topics; leave out the topic"
	case r.Topic != "" && FailsSession(key, r.code):
		return "the rule puts " + r.Error + " into partitions, but a real broker returns it for the whole request; leave out the topic"
	default:
		return ""
	}
	return fmt.Sprintf("the rule can never match %s requests: %s", r.API, why)
}

var (
	fetchSessionErrors = []*kerr.Error{kerr.FetchSessionIDNotFound, kerr.InvalidFetchSessionEpoch, kerr.FetchSessionTopicIDError}
	shareSessionErrors = []*kerr.Error{
		kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch, kerr.ShareSessionLimitReached,
		kerr.GroupAuthorizationFailed, kerr.UnknownMemberID, kerr.CoordinatorLoadInProgress,
	}
	sessionErrors = map[kmsg.Key][]*kerr.Error{kmsg.Fetch: fetchSessionErrors, kmsg.ShareFetch: shareSessionErrors, kmsg.ShareAcknowledge: shareSessionErrors}
)

// FailsSession reports whether a broker returns an error for a whole request of a fetch or share session, not for its partitions.
func FailsSession(key kmsg.Key, code int16) bool {
	return slices.ContainsFunc(sessionErrors[key], func(e *kerr.Error) bool { return e.Code == code })
}
