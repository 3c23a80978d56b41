//go:build unix

package handler

import (
	"context"
	"reflect"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestManyElements sends every API requests with one long array each and looks at how
// the processor time grows with it. A loop over the request within a loop over it
// takes 16 times as long for 4 times as many elements.
func TestManyElements(t *testing.T) {
	testutil.OnlyInFull(t, "smaller requests would not show what is quadratic")
	const few, many = 8_000, 4 * 8_000
	b := newTestBroker(t)
	b.create(t, newTopic("known", 3, 1))
	known := b.Cluster.Image().Topic("known")
	for _, a := range b.apis {
		body := kmsg.RequestForKey(a.Key)
		if body == nil || a.Internal { // an envelope carries one of the others
			continue
		}
		for _, way := range arrays(reflect.TypeOf(body).Elem(), nil) {
			for _, f := range []filler{{}, {topic: "known", id: known.ID}} {
				cost := func(n int) time.Duration { return b.cost(t, f, a, way, n) }
				// What is quadratic takes a second and more; what takes far less needs no second look.
				most := cost(many)
				for try := 0; most > 200*time.Millisecond; try++ {
					least := cost(few)
					if most < 9*least {
						break
					}
					if try == 3 {
						t.Errorf("%s, array %v, topic %q: %v for %d elements, %v for %d", kmsg.NameForKey(a.Key), way, f.topic, least, few, most, many)
						break
					}
					most = min(most, cost(many))
				}
			}
		}
	}
}

// cost is the processor time that a request with n elements in one array takes.
func (b *testBroker) cost(t *testing.T, f filler, a *API, way []int, n int) time.Duration {
	t.Helper()
	req := kmsg.RequestForKey(a.Key)
	req.SetVersion(a.Max)
	f.fill(reflect.ValueOf(req).Elem(), way, n)
	body := req.AppendTo(nil)
	r := b.NewRequest()
	r.Header.Key, r.Header.Version = a.Key, a.Max
	r.Conn = &ConnInfo{Listener: b.listener, FromNodes: b.ForNodes(b.listener), Principal: "User:ANONYMOUS", RemoteHost: "127.0.0.1"}
	// Who waits for others has done its work.
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	r.Ctx, r.Draining = ctx, ctx
	start := processorTime(t)
	if a.Decode(r, body) == nil { // else it names more than requests of its kind may
		if resp, err := a.Handle(b.Broker, r); err == nil && resp != nil {
			resp.AppendTo(nil)
		}
	}
	return processorTime(t) - start
}

func processorTime(t *testing.T) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// arrays are the ways to all arrays of a request, as indexes of fields.
func arrays(of reflect.Type, at []int) (out [][]int) {
	for i := range of.NumField() {
		f := of.Field(i).Type
		if f.Kind() != reflect.Slice || f.Elem().Kind() == reflect.Uint8 {
			continue
		}
		way := append(append([]int{}, at...), i)
		out = append(out, way)
		if f.Elem().Kind() == reflect.Struct {
			out = append(out, arrays(f.Elem(), way)...)
		}
	}
	return out
}

// filler makes requests: every array has one element, the one at way n; all values
// differ, except that topics are the one named, if any.
type filler struct {
	topic string
	id    [16]byte
	last  int
}

func (f *filler) fill(v reflect.Value, way []int, n int) {
	f.last++
	switch v.Kind() {
	case reflect.Struct:
		if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
			d.Default()
		}
		for i := range v.NumField() {
			field := v.Field(i)
			switch name := v.Type().Field(i).Name; {
			case name == "Version" || name == "UnknownTags":
			case name == "Topic" && f.topic != "" && field.Kind() == reflect.String:
				field.SetString(f.topic)
			case name == "TopicID" && f.topic != "":
				field.Set(reflect.ValueOf(f.id))
			case field.Kind() == reflect.Slice && field.Type().Elem().Kind() != reflect.Uint8:
				size, next := 1, []int(nil)
				if len(way) > 0 && way[0] == i {
					if next = way[1:]; len(next) == 0 {
						size = n
					}
				}
				field.Set(reflect.MakeSlice(field.Type(), size, size))
				for j := range size {
					f.fill(field.Index(j), next, n)
				}
			default:
				f.fill(field, nil, n)
			}
		}
	case reflect.String:
		v.SetString("x" + strconv.Itoa(f.last))
	case reflect.Int16:
		v.SetInt(int64(f.last % 30_000))
	case reflect.Int32, reflect.Int64:
		v.SetInt(int64(f.last))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem(), nil, n)
	case reflect.Slice:
		v.SetBytes(protocol.AppendBatch(nil, protocol.BatchParams{Producer: &protocol.Producer{ID: 5}, Transactional: true}, nil))
	}
}
