// Package denial builds the responses to requests, or parts of requests, for which a client has no
// permission. It is the only place where such responses are built, for every API.
package denial

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/faults"
)

// texts are the same for every client, so that they reveal nothing.
var texts = map[*kerr.Error]string{
	kerr.TopicAuthorizationFailed:           "Topic authorization failed.",
	kerr.GroupAuthorizationFailed:           "Group authorization failed.",
	kerr.ClusterAuthorizationFailed:         "Cluster authorization failed.",
	kerr.TransactionalIDAuthorizationFailed: "Transactional id authorization failed.",
}

// Text is the error message that accompanies a rejection.
func Text(err *kerr.Error) *string { return new(cmp.Or(texts[err], err.Description)) }

// withoutText are the APIs in which Kafka refuses with the code alone.
var withoutText = []kmsg.Key{
	kmsg.Produce, kmsg.FindCoordinator, kmsg.DescribeGroups, kmsg.DeleteGroups,
	kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe, kmsg.StreamsGroupDescribe,
}

// unknown are the fields that are -1 beside an error.
var unknown = []string{
	"Offset", "BaseOffset", "StartOffset", "EndOffset", "LowWatermark", "Timestamp", "LeaderEpoch", "NodeID", "Port",
}

// Whole is a response with the error at its top, which must have a place for one.
func Whole(req kmsg.Request, err *kerr.Error) kmsg.Response {
	resp := req.ResponseKind()
	reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").SetInt(int64(err.Code))
	return complete(resp, err)
}

// Parts is a response with the error for everything that the request names.
func Parts(req kmsg.Request, err *kerr.Error) kmsg.Response {
	resp, _ := faults.Answer(req, err.Code, true)
	return complete(resp, err)
}

// Take removes the elements that judge rejects from a list in the request, and returns the
// response for those elements. It returns nil and allocates nothing if all elements are allowed.
func Take[T any](req kmsg.Request, list *[]T, judge func(*T) *kerr.Error) (denied kmsg.Response) {
	all := *list
	kept := all
	for i := range all {
		switch err := judge(&all[i]); {
		case err != nil:
			if denied == nil {
				denied, kept = req.ResponseKind(), slices.Clone(all[:i])
			}
			*list = all[i : i+1]
			Merge(denied, Parts(req, err))
		case denied != nil:
			kept = append(kept, all[i])
		}
	}
	*list = kept
	return denied
}

// Merge appends the lists of denied, which may be nil, to those of resp, and returns resp.
func Merge(resp, denied kmsg.Response) kmsg.Response {
	if denied == nil {
		return resp
	}
	for field, list := range reflect.ValueOf(denied).Elem().Fields() {
		if isListOfStructs(list) && list.Len() > 0 {
			to := reflect.ValueOf(resp).Elem().FieldByName(field.Name)
			to.Set(reflect.AppendSlice(to, list))
		}
	}
	return resp
}

// complete sets what stands beside each error code of a response.
func complete(resp kmsg.Response, err *kerr.Error) kmsg.Response {
	var text *string
	if !slices.Contains(withoutText, kmsg.Key(resp.Key())) {
		text = Text(err)
	}
	if kmsg.Key(resp.Key()) == kmsg.FindCoordinator && resp.GetVersion() >= 4 {
		text = new("") // as Kafka has it
	}
	completePart(reflect.ValueOf(resp).Elem(), text)
	return resp
}

func completePart(part reflect.Value, text *string) {
	code := part.FieldByName("ErrorCode")
	failed := code.IsValid() && code.Int() != 0
	for field, value := range part.Fields() {
		switch {
		case isListOfStructs(value):
			for i := range value.Len() {
				completePart(value.Index(i), text)
			}
		case failed && field.Name == "ErrorMessage":
			value.Set(reflect.ValueOf(text))
		case failed && slices.Contains(unknown, field.Name):
			value.SetInt(-1)
		}
	}
}

func isListOfStructs(v reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct
}
