package faults

import (
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An answer with an error is made from its request: responses name what was asked for in
// fields of the same names, and carry a code beside each. What differs stands in these
// tables.

// askedAs names the field of a request that a list of its response follows, where that
// has another name.
var askedAs = map[string][]string{
	"Coordinators": {"CoordinatorKeys"}, "Results": {"Creations", "Filters", "Users", "Deletions", "Upsertions"},
	"TransactionStates": {"TransactionalIDs"}, "Topics": {"Topics", "TopicNames"}, "Groups": {"Groups", "GroupIDs"},
}

// asAWhole are the requests whose errors stand at the top, although their responses have
// codes for parts too.
var asAWhole = []kmsg.Key{kmsg.LeaveGroup, kmsg.AlterPartitionAssignments, kmsg.OffsetDelete, kmsg.DescribeUserSCRAMCredentials, kmsg.DescribeLogDirs, kmsg.ListPartitionReassignments}

// Answer returns the response to a request that fails with an error code, or false if the response
// has no field for a code. parts means that the code applies to the items that the request names,
// and not to the whole request.
func Answer(req kmsg.Request, code int16, parts bool) (kmsg.Response, bool) {
	resp := req.ResponseKind()
	if kmsg.Key(req.Key()) == kmsg.DescribeLogDirs && req.GetVersion() < 3 {
		return resp, false
	}
	if kmsg.Key(req.Key()) == kmsg.Fetch && req.GetVersion() < 7 && FailsSession(kmsg.Fetch, code) {
		return resp, false
	}
	from, to := reflect.ValueOf(req).Elem(), reflect.ValueOf(resp).Elem()
	if top := to.FieldByName("ErrorCode"); !parts && top.IsValid() && (wholly(req) || FailsSession(kmsg.Key(req.Key()), code)) {
		top.SetInt(int64(code))
		return resp, true
	}
	return resp, fail(from, to, code, !parts && kmsg.Key(req.Key()) == kmsg.OffsetFetch && req.GetVersion() >= 8)
}

func wholly(req kmsg.Request) bool {
	key := kmsg.Key(req.Key())
	return slices.Contains(asAWhole, key) || key == kmsg.OffsetFetch && req.GetVersion() >= 2 && req.GetVersion() < 8
}

// fail fills a response, or a part of one, and says whether the code found a place in it.
// shallow stops at the first list: OffsetFetch answers for groups.
func fail(from, to reflect.Value, code int16, shallow bool) (told bool) {
	for i := range to.NumField() {
		field, name := to.Field(i), to.Type().Field(i).Name
		if name == "UnknownTags" || name == "Version" || name == "ErrorCode" {
			continue
		}
		if field.Kind() == reflect.Slice && field.Type().Elem().Kind() == reflect.Struct {
			told = failEach(asked(from, name), field, code, shallow) || told
			continue
		}
		if same := from.FieldByName(name); same.IsValid() && same.Type() == field.Type() {
			field.Set(same)
		}
	}
	if own := to.FieldByName("ErrorCode"); own.IsValid() && !told {
		own.SetInt(int64(code))
		told = true
	}
	return told
}

// asked is the list of a request that a response's list answers.
func asked(from reflect.Value, name string) reflect.Value {
	names := askedAs[name]
	if names == nil {
		names = []string{name}
	}
	for _, n := range names {
		if list := from.FieldByName(n); list.IsValid() && list.Kind() == reflect.Slice && list.Len() > 0 {
			return list
		}
	}
	if dirs := from.FieldByName("Dirs"); dirs.IsValid() && dirs.Len() > 0 { // AlterReplicaLogDirs has topics within them
		return dirs.Index(0).FieldByName(name)
	}
	return reflect.Value{}
}

func failEach(asked, responses reflect.Value, code int16, shallow bool) (told bool) {
	if !asked.IsValid() {
		return false
	}
	for i := range asked.Len() {
		part := reflect.New(responses.Type().Elem())
		if d, ok := part.Interface().(interface{ Default() }); ok {
			d.Default()
		}
		switch one := asked.Index(i); {
		case one.Kind() != reflect.Struct:
			identify(part.Elem(), one, code)
			told = true
		case shallow:
			identify(part.Elem(), one.Field(0), code)
			told = true
		default:
			told = fail(one, part.Elem(), code, false) || told
		}
		responses.Set(reflect.Append(responses, part.Elem()))
	}
	return told
}

// identify sets the code of a part and its name, which is its first field of that type.
func identify(part, name reflect.Value, code int16) {
	for i := range part.NumField() {
		if strings.HasPrefix(part.Type().Field(i).Name, "Error") {
			continue
		}
		if f := part.Field(i); name.Type().AssignableTo(f.Type()) {
			f.Set(name)
			break
		} else if f.Kind() == reflect.Pointer && name.Type() == f.Type().Elem() {
			f.Set(reflect.New(name.Type()))
			f.Elem().Set(name)
			break
		}
	}
	if own := part.FieldByName("ErrorCode"); own.IsValid() {
		own.SetInt(int64(code))
	}
}

// Topics resolves topic ids to names, and selects partitions. The partition is -1 if a request is about a
// whole topic.
type Topics struct {
	Name  func(id [16]byte) string
	Meets func(topic string, partition int32) bool
}

// Named reports whether a request names any selected partition, at any depth.
func (t Topics) Named(req kmsg.Request) bool { return t.within(reflect.ValueOf(req).Elem()) }

func (t Topics) within(v reflect.Value) bool {
	for i := range v.NumField() {
		list, name := v.Field(i), v.Type().Field(i).Name
		if list.Kind() != reflect.Slice {
			continue
		}
		for j := range list.Len() {
			switch one := list.Index(j); {
			case one.Kind() == reflect.String && strings.HasPrefix(name, "Topic"):
				if t.Meets(one.String(), -1) {
					return true
				}
			case one.Kind() == reflect.Struct && name == "Topics":
				if in, _ := t.divide(one); in.IsValid() {
					return true
				}
			case one.Kind() == reflect.Struct && t.within(one):
				return true
			}
		}
	}
	return false
}

// Carve removes the selected partitions from a request that has a list of topics, and returns a copy of the
// request with only those partitions. left reports whether other partitions remain. A request is not split if
// its topics are nested in other items, such as groups, or if its response has no topics. The fault then
// affects the whole request.
func (t Topics) Carve(req kmsg.Request) (hit kmsg.Request, left bool) {
	v := reflect.ValueOf(req).Elem()
	topics := v.FieldByName("Topics")
	if !topics.IsValid() || topics.Kind() != reflect.Slice || topics.Type().Elem().Kind() != reflect.Struct || topics.Len() == 0 {
		return req, false
	}
	if !reflect.ValueOf(req.ResponseKind()).Elem().FieldByName("Topics").IsValid() {
		return req, false
	}
	with, without := reflect.MakeSlice(topics.Type(), 0, 0), reflect.MakeSlice(topics.Type(), 0, topics.Len())
	for i := range topics.Len() {
		in, out := t.divide(topics.Index(i))
		if in.IsValid() {
			with = reflect.Append(with, in)
		}
		if out.IsValid() {
			without = reflect.Append(without, out)
		}
	}
	clone := reflect.New(v.Type())
	clone.Elem().Set(v)
	clone.Elem().FieldByName("Topics").Set(with)
	topics.Set(without)
	return clone.Interface().(kmsg.Request), without.Len() > 0
}

// Spoil sets an error code in the parts of a response that report on these partitions. If those parts have no field for a code,
// the whole response gets the error.
func (t Topics) Spoil(resp kmsg.Response, code int16) {
	whole := reflect.ValueOf(resp).Elem()
	t.eachPart(whole, func(part reflect.Value) {
		if field := part.FieldByName("ErrorCode"); field.IsValid() {
			field.SetInt(int64(code))
		} else if field := whole.FieldByName("ErrorCode"); field.IsValid() {
			field.SetInt(int64(code))
		}
	})
}

// eachPart visits the parts of a response that report on these partitions, or on their topics as a whole.
func (t Topics) eachPart(v reflect.Value, visit func(reflect.Value)) {
	for i := range v.NumField() {
		list := v.Field(i)
		if v.Type().Field(i).Anonymous {
			t.eachPart(list, visit)
		}
		if list.Kind() != reflect.Slice || list.Type().Elem().Kind() != reflect.Struct {
			continue
		}
		for j := range list.Len() {
			one := list.Index(j)
			called := ""
			if v.Type().Field(i).Name == "Topics" {
				called = topicOf(one, t.Name)
			}
			if called == "" {
				t.eachPart(one, visit)
				continue
			}
			if parts := one.FieldByName("Partitions"); parts.IsValid() && parts.Len() > 0 && parts.Type().Elem().Kind() == reflect.Struct {
				for k := range parts.Len() {
					if p := parts.Index(k); t.Meets(called, partitionOf(p)) {
						visit(p)
					}
				}
			} else if t.Meets(called, -1) {
				visit(one)
			}
		}
	}
}

// divide divides the partitions of a topic; one of the two is invalid if it would have
// none.
func (t Topics) divide(topic reflect.Value) (in, out reflect.Value) {
	called := topicOf(topic, t.Name)
	partitions := topic.FieldByName("Partitions")
	if !partitions.IsValid() || partitions.Kind() != reflect.Slice || partitions.Len() == 0 {
		if t.Meets(called, -1) {
			return topic, out
		}
		return in, topic
	}
	with, without := reflect.MakeSlice(partitions.Type(), 0, 0), reflect.MakeSlice(partitions.Type(), 0, partitions.Len())
	for i := range partitions.Len() {
		if p := partitions.Index(i); t.Meets(called, partitionOf(p)) {
			with = reflect.Append(with, p)
		} else {
			without = reflect.Append(without, p)
		}
	}
	of := func(partitions reflect.Value) reflect.Value {
		if partitions.Len() == 0 {
			return reflect.Value{}
		}
		clone := reflect.New(topic.Type()).Elem()
		clone.Set(topic)
		clone.FieldByName("Partitions").Set(partitions)
		return clone
	}
	return of(with), of(without)
}

func topicOf(topic reflect.Value, name func([16]byte) string) string {
	for _, field := range []string{"Topic", "Name"} {
		f := topic.FieldByName(field)
		if f.IsValid() && f.Kind() == reflect.Pointer && !f.IsNil() {
			f = f.Elem()
		}
		if f.IsValid() && f.Kind() == reflect.String && f.String() != "" {
			return f.String()
		}
	}
	if id := topic.FieldByName("TopicID"); id.IsValid() && name != nil {
		return name(id.Interface().([16]byte))
	}
	return ""
}

func partitionOf(p reflect.Value) int32 {
	if p.Kind() == reflect.Struct {
		p = p.FieldByName("Partition")
	}
	if !p.IsValid() {
		return -1
	}
	return int32(p.Int())
}

// Merge adds the topics of one response to those of another.
func Merge(resp, parts kmsg.Response) {
	to, from := reflect.ValueOf(resp).Elem().FieldByName("Topics"), reflect.ValueOf(parts).Elem().FieldByName("Topics")
	if to.IsValid() && from.IsValid() {
		to.Set(reflect.AppendSlice(to, from))
	}
}
