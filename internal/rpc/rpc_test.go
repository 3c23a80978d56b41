package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

type count struct{ N int }

var layouts = map[string]Layout{"standard": standard, "Flat": Flat, "Question": Question, "WrappedResult": WrappedResult}

// connected returns the routers of the nodes 0 to n-1, which reach each other.
func connected(n int) []*Router {
	routers := make([]*Router, n)
	for id := range routers {
		routers[id] = New(int32(id), func(ctx context.Context, node int32, message []byte) ([]byte, error) {
			return routers[node].Answer(context.WithoutCancel(ctx), message), nil
		})
	}
	return routers
}

func TestLocalAndRemoteHandlersLookAlike(t *testing.T) {
	codes := []error{kerr.NotController, kerr.ResourceNotFound, kerr.UnsupportedVersion, ErrObsolete, ErrUnknownCall, ErrNoResponse}
	for name, layout := range layouts {
		for _, failure := range []error{
			nil, kerr.NotController, kerr.UnsupportedVersion, ErrObsolete, io.EOF,
			fmt.Errorf("shard 3: %w", kerr.NotController), Errorf(kerr.ResourceNotFound, "no topic %q", "t"), Errorf(ErrObsolete, "reworded"),
			errors.New("the link has switched, or is gone"), errors.New("broker 2 does not know the call"),
		} {
			call, nodes := DefineAs[count, count](layout, "double"), connected(2)
			call.Handle(nodes[1], func(_ context.Context, c count) (count, error) { return count{2 * c.N}, failure })
			for _, from := range nodes {
				got, err := call.Ask(t.Context(), from, 1, count{21})
				if fmt.Sprint(err) != fmt.Sprint(failure) || err == nil && got.N != 42 {
					t.Errorf("%s, from node %d: %v, %v; want %v", name, from.self, got, err, failure)
				}
				for _, code := range codes {
					if errors.Is(err, code) != errors.Is(failure, code) {
						t.Errorf("%s, from node %d: errors.Is(%q, %q) differs from that of the handler's error", name, from.self, err, code)
					}
				}
			}
		}
	}
}

// A handler that asks a third node must not make its own node look absent or old.
func TestErrorsOfAThirdNodeAreNotTheHandlers(t *testing.T) {
	for name, layout := range layouts {
		for _, failure := range []error{noResponse{io.EOF}, unknownCall{2, "other"}} {
			call, nodes := DefineAs[count, count](layout, "relay"), connected(2)
			call.Handle(nodes[1], func(context.Context, count) (count, error) { return count{}, failure })
			if _, err := call.Ask(t.Context(), nodes[0], 1, count{}); err == nil || AllAre(err, ErrNoResponse, ErrUnknownCall) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// The controller's caller cancels a call when the controller is replaced, and must then ask the successor.
func TestInterruptedCallOnThisNodeHasNoResponse(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	call, self := Define[int, int]("wait"), connected(1)[0]
	call.Handle(self, func(context.Context, int) (int, error) {
		cancel()
		return 0, kerr.RequestTimedOut
	})
	if _, err := call.Ask(ctx, self, 0, 0); !errors.Is(err, ErrNoResponse) {
		t.Error(err)
	}
}

func TestHandlerGetsTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, layout := range layouts {
			call, nodes := DefineAs[struct{}, count](layout, "wait"), connected(2)
			call.Handle(nodes[1], func(ctx context.Context, _ struct{}) (count, error) {
				<-ctx.Done()
				return count{}, context.Cause(ctx)
			})
			ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
			began := time.Now()
			if _, err := call.Ask(ctx, nodes[0], 1, struct{}{}); !errors.Is(err, kerr.RequestTimedOut) || time.Since(began) != 1500*time.Millisecond {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
			cancel()
		}
	})
}

func TestCallWithoutADeadlineGetsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := New(0, func(ctx context.Context, _ int32, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		if _, err := Define[int, int]("wait").Ask(t.Context(), hung, 1, 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

func TestWhatIsNotAResultIsAnError(t *testing.T) {
	for name, layout := range layouts {
		call := DefineAs[count, count](layout, "any")
		if _, err := call.Ask(t.Context(), connected(2)[0], 1, count{}); !errors.Is(err, ErrUnknownCall) || !errors.Is(err, kerr.UnsupportedVersion) {
			t.Errorf("%s without a handler: %v", name, err)
		}
		if _, err := call.Ask(t.Context(), connected(1)[0], -1, count{}); !errors.Is(err, kerr.LeaderNotAvailable) || !errors.Is(err, ErrNotSent) {
			t.Errorf("%s without a leader: %v", name, err)
		}
		unreadable := []string{"", "junk", `{"N":"x","results":"x","result":"x"}`}
		if !layout.flat {
			unreadable = append(unreadable, "{}", "null")
		}
		for _, message := range unreadable {
			if _, err := call.Ask(t.Context(), responding(message), 1, count{}); !errors.Is(err, ErrNoResponse) || errors.Is(err, ErrUnknownCall) {
				t.Errorf("%s, response %q: %v", name, message, err)
			}
		}
		lost := New(0, func(context.Context, int32, []byte) ([]byte, error) { return nil, io.EOF })
		if _, err := call.Ask(t.Context(), lost, 1, count{}); !errors.Is(err, ErrNoResponse) || !errors.Is(err, io.EOF) {
			t.Errorf("%s without a connection: %v", name, err)
		}
	}
}

func responding(message string) *Router {
	return New(0, func(context.Context, int32, []byte) ([]byte, error) { return []byte(message), nil })
}

func TestAskEachKeepsTheErrorsApart(t *testing.T) {
	call, nodes := Define[int, int]("echo"), connected(4) // node 3 has no handler
	for _, r := range nodes[:3] {
		call.Handle(r, func(_ context.Context, n int) (int, error) {
			if n < 0 {
				return 0, errorOf(int16(n), "")
			}
			return n, nil
		})
	}
	got, err := call.AskEach(t.Context(), nodes[0], map[int32]int{2: 7, 0: 5, 1: 6})
	if err != nil || !slices.Equal(got, []int{5, 6, 7}) || AllAre(err, ErrObsolete) {
		t.Errorf("%v, %v", got, err)
	}
	got, err = call.AskEach(t.Context(), nodes[0], map[int32]int{0: 5, 1: codeObsolete, 3: 8})
	if !slices.Equal(got, []int{5, 0, 0}) || !AllAre(err, ErrObsolete, ErrUnknownCall) || AllAre(err, ErrObsolete) || !errors.Is(err, ErrObsolete) {
		t.Errorf("%v, %v", got, err)
	}
	if want := "broker 1: the request is obsolete\nbroker 3 does not know the call \"echo\""; err.Error() != want {
		t.Errorf("the text is %q", err)
	}
}

func FuzzMessages(f *testing.F) {
	f.Add([]byte(`{"name":"Flat","timeoutMs":9000000000000000000,"N":1}`))
	f.Add([]byte(`{"name":"WrappedResult","question":{"N":1}}`))
	f.Add([]byte(`{"code":-2,"text":"x","result":{"Value":{"N":1},"Error":"x"}}`))
	r := New(1, nil)
	for name, layout := range layouts {
		DefineAs[count, count](layout, name).Handle(r, Infallible(func(_ context.Context, c count) count { return c }))
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		answer := r.Answer(t.Context(), message)
		if len(NameOf(message)) > maxName {
			t.Errorf("the name has %d bytes", len(NameOf(message)))
		}
		for _, layout := range layouts {
			_ = layout.decodeResponse(message, new(count))
		}
		if err := Flat.decodeResponse(answer, new(any)); errors.Is(err, ErrNoResponse) {
			t.Errorf("the response %q cannot be read: %v", answer, err)
		}
	})
}
