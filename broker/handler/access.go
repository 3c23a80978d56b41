package handler

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/internal/denial"
	"github.com/gregor-broker/gregor/internal/apiname"
	"github.com/gregor-broker/gregor/metadata"
)

// Access control stands before the handlers. Each row of the table of APIs names a gate, which
// is in the file of its API. A gate asks for the rights that the request needs, gives the handler
// what is allowed, and answers for the rest. Without an authorizer, no gate is called.

// need is one thing that a request may have to be allowed to do.
type need struct {
	operation metadata.ACLOperation
	on        metadata.ACLResourceType
}

// The needs by their names in Kafka's documentation.
var (
	toReadTopic            = need{metadata.ACLRead, metadata.ACLTopic}
	toWriteTopic           = need{metadata.ACLWrite, metadata.ACLTopic}
	toCreateTopic          = need{metadata.ACLCreate, metadata.ACLTopic}
	toDeleteTopic          = need{metadata.ACLDelete, metadata.ACLTopic}
	toAlterTopic           = need{metadata.ACLAlter, metadata.ACLTopic}
	toDescribeTopic        = need{metadata.ACLDescribe, metadata.ACLTopic}
	toDescribeTopicConfigs = need{metadata.ACLDescribeConfigs, metadata.ACLTopic}
	toAlterTopicConfigs    = need{metadata.ACLAlterConfigs, metadata.ACLTopic}

	toReadGroup            = need{metadata.ACLRead, metadata.ACLGroup}
	toDeleteGroup          = need{metadata.ACLDelete, metadata.ACLGroup}
	toDescribeGroup        = need{metadata.ACLDescribe, metadata.ACLGroup}
	toDescribeGroupConfigs = need{metadata.ACLDescribeConfigs, metadata.ACLGroup}
	toAlterGroupConfigs    = need{metadata.ACLAlterConfigs, metadata.ACLGroup}

	toCreateInCluster        = need{metadata.ACLCreate, metadata.ACLCluster}
	toDeleteInCluster        = need{metadata.ACLDelete, metadata.ACLCluster}
	toAlterCluster           = need{metadata.ACLAlter, metadata.ACLCluster}
	toDescribeCluster        = need{metadata.ACLDescribe, metadata.ACLCluster}
	toActForCluster          = need{metadata.ACLClusterAction, metadata.ACLCluster}
	toDescribeClusterConfigs = need{metadata.ACLDescribeConfigs, metadata.ACLCluster}
	toAlterClusterConfigs    = need{metadata.ACLAlterConfigs, metadata.ACLCluster}
	toIdempotentWrite        = need{metadata.ACLIdempotentWrite, metadata.ACLCluster}

	toWriteTransaction    = need{metadata.ACLWrite, metadata.ACLTransactionalID}
	toDescribeTransaction = need{metadata.ACLDescribe, metadata.ACLTransactionalID}
)

// gate asks for what a request needs and calls next with what is allowed of it.
type gate func(b *Broker, r *Request, next Func) (kmsg.Response, error)

// open lets everybody ask: for what reveals nothing, or is asked before anybody could
// be known.
func open(b *Broker, r *Request, next Func) (kmsg.Response, error) { return next(b, r) }

func (r *Request) beginAccess(a *access.Authorizer) {
	r.access.Begin(a, r.Conn.client())
}

func (r *Request) endAccess() { r.access.End(apiname.Of(r.Header.Key)) }

// Allows says whether the client may do what it asks for. A denial is an event for the
// audit log.
func (r *Request) Allows(n need, name string) bool {
	return r.access.Ask(access.Question{Operation: n.operation, Type: n.on, Name: name}, true)
}

// allowsCluster is Allows for what concerns the cluster as a whole.
func (r *Request) allowsCluster(n need) bool { return r.Allows(n, metadata.ACLClusterName) }

// sees is Allows for what the broker asks by itself: to leave out what the client may
// not see, or because another right would do as well.
func (r *Request) sees(n need, name string) bool {
	return r.access.Ask(access.Question{Operation: n.operation, Type: n.on, Name: name}, false)
}

// seesTopics returns a function that says whether the client may see a topic, nil where
// everybody may. It may be called after the request has ended, and writes no audit log.
func (r *Request) seesTopics() func(topic string) bool {
	if r.access.Authorizer == nil {
		return nil
	}
	authorizer, client := r.access.Authorizer, r.access.Client
	return func(topic string) bool {
		q := access.Question{Operation: toDescribeTopic.operation, Type: toDescribeTopic.on, Name: topic}
		return authorizer.Decide(client, q).Allowed
	}
}

// operations is the set of bits that tells a client what it may do with a resource
// (KIP-430).
func (r *Request) operations(on metadata.ACLResourceType, name string, all int32) int32 {
	if r.access.Authorizer == nil {
		return all
	}
	var allowed int32
	for bit := range int32(31) {
		if all&(1<<bit) != 0 && r.sees(need{metadata.ACLOperation(bit), on}, name) {
			allowed |= 1 << bit
		}
	}
	return allowed
}

// notAsked stands where the client did not ask for a set of operations.
const notAsked = math.MinInt32

// denials are the errors that say of which type of resource something is denied.
var denials = map[metadata.ACLResourceType]*kerr.Error{
	metadata.ACLTopic: kerr.TopicAuthorizationFailed, metadata.ACLGroup: kerr.GroupAuthorizationFailed,
	metadata.ACLCluster: kerr.ClusterAuthorizationFailed, metadata.ACLTransactionalID: kerr.TransactionalIDAuthorizationFailed,
}

// denied is a response that carries the error for the request as a whole.
func denied(r *Request, n need) kmsg.Response { return denial.Whole(r.Body, denials[n.on]) }

// lacks is the error for a right that the client does not have, else nil.
func (r *Request) lacks(n need, name string) *kerr.Error {
	if r.Allows(n, name) {
		return nil
	}
	return denials[n.on]
}

// lacksTopic is lacks for a topic that is given by name or by id. An id that the image does not
// have is refused here: the replicas and the controller may know it already.
func (r *Request) lacksTopic(img *metadata.Image, n need, byID bool, name string, id metadata.ID) *kerr.Error {
	name, known := topicName(img, byID, name, id)
	if !known {
		return kerr.UnknownTopicID
	}
	return r.lacks(n, name)
}

// lacksProduce is lacksTopic for appending records.
func (r *Request) lacksProduce(img *metadata.Image, byID bool, name string, id metadata.ID) *kerr.Error {
	name, known := topicName(img, byID, name, id)
	switch {
	case !known:
		return kerr.UnknownTopicID
	case !r.mayProduce(name):
		return kerr.TopicAuthorizationFailed
	}
	return nil
}

// mayProduce reports whether the client may append records to a topic.
func (r *Request) mayProduce(topic string) bool {
	return r.Allows(toWriteTopic, topic) && (!access.WriteNeedsAlterConfigs(topic) || r.Allows(toAlterTopicConfigs, topic))
}

// topicName is the name of a topic that a request gives by name or by id.
func topicName(img *metadata.Image, byID bool, name string, id metadata.ID) (string, bool) {
	if !byID {
		return name, true
	}
	if t := img.TopicByID(id); t != nil {
		return t.Name, true
	}
	return "", false
}

// serveAllowed gives the handler those elements of a list of the request that judge allows, and
// answers for the others.
func serveAllowed[T any](b *Broker, r *Request, next Func, list *[]T, judge func(*T) *kerr.Error) (kmsg.Response, error) {
	unauthorized := denial.Take(r.Body, list, judge)
	if unauthorized != nil {
		r.leavePipeline() // the merge needs the complete response
	}
	resp, err := next(b, r)
	if err != nil {
		return nil, err
	}
	return denial.Merge(resp, unauthorized), nil
}

// needsForEach is the gate of requests that need one right in the cluster, and answer a denial
// for each thing that they name.
func needsForEach(n need) gate {
	return func(b *Broker, r *Request, next Func) (kmsg.Response, error) {
		if !r.allowsCluster(n) {
			return denial.Parts(r.Body, denials[n.on]), nil
		}
		return next(b, r)
	}
}

// needsForAll is needsForEach for requests that answer the denial at the top as well.
func needsForAll(n need) gate {
	return func(b *Broker, r *Request, next Func) (kmsg.Response, error) {
		if !r.allowsCluster(n) {
			return denial.Merge(denied(r, n), denial.Parts(r.Body, denials[n.on])), nil
		}
		return next(b, r)
	}
}

// needs is the gate of requests that need one right in the cluster and answer a
// denial for the whole.
func needs(n need) gate {
	return func(b *Broker, r *Request, next Func) (kmsg.Response, error) {
		if !r.allowsCluster(n) {
			return denied(r, n), nil
		}
		return next(b, r)
	}
}

// needsGroup is the gate of requests about one group, which answer a denial for the whole.
func needsGroup(n need, group func(kmsg.Request) string) gate {
	return func(b *Broker, r *Request, next Func) (kmsg.Response, error) {
		if !r.Allows(n, group(r.Body)) {
			return denied(r, n), nil
		}
		return next(b, r)
	}
}

// split sorts out what is denied, in order. It is for gates whose answers have rules of their own.
func split[T any](all []T, allowed func(*T) bool) (kept, unauthorized []T) {
	for i := range all {
		if allowed(&all[i]) {
			kept = append(kept, all[i])
		} else {
			unauthorized = append(unauthorized, all[i])
		}
	}
	if unauthorized == nil {
		return all, nil
	}
	return kept, unauthorized
}

// checkGates refuses a table with a row that says nothing of access: silence would be an
// open door.
func checkGates(rows []API) error {
	for _, a := range rows {
		if a.gate == nil {
			return fmt.Errorf("handler: the row of API key %d has no gate", a.Key)
		}
	}
	return nil
}
