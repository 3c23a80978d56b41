package rpc

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The messages in this file are those of the previous release. A change may add a field to them, and nothing else.

func TestLayoutsOfRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for layout, want := range map[Layout]string{
			standard:      `{"name":"c","timeoutMs":1000,"args":{"N":1}}`,
			Flat:          `{"name":"c","timeoutMs":1000,"N":1}`,
			Question:      `{"name":"c","timeoutMs":1000,"question":{"N":1}}`,
			WrappedResult: `{"name":"c","timeoutMs":1000,"question":{"N":1}}`,
		} {
			if got, err := layout.encodeRequest(ctx, "c", count{1}); err != nil || string(got) != want || NameOf(got) != "c" {
				t.Errorf("%s, %v; want %s", got, err, want)
			}
		}
	})
}

func TestLayoutsOfResponses(t *testing.T) {
	notFound := Errorf(kerr.ResourceNotFound, "no t")
	for _, c := range []struct {
		layout        Layout
		request, want string
		failure       error
	}{
		{standard, `{"name":"c","args":{"N":1},"timeoutMs":5000}`, `{"results":{"N":1}}`, nil},
		{standard, `{"name":"c","args":{}}`, `{"code":41}`, kerr.NotController},
		{standard, `{"name":"c","args":7}`, `{"code":42}`, nil},
		{standard, `{"name":"other","args":{}}`, `{"code":35}`, nil},
		{Flat, `{"name":"c","N":1}`, `{"N":1}`, nil},
		{Question, `{"name":"c","question":{"N":1}}`, `{"result":{"N":1}}`, nil},
		{Question, `{"name":"c"}`, `{"code":42}`, nil},
		{Question, `{"name":"c","question":{}}`, `{"code":-1,"text":"busy"}`, errors.New("busy")},
		{WrappedResult, `{"name":"c","question":{"N":1}}`, `{"result":{"Value":{"N":1}}}`, nil},
		{WrappedResult, `{"name":"c","question":{}}`, `{"code":91,"text":"no t"}`, notFound},
	} {
		r := New(1, nil)
		DefineAs[count, count](c.layout, "c").Handle(r, func(_ context.Context, n count) (count, error) { return n, c.failure })
		if got := r.Answer(t.Context(), []byte(c.request)); string(got) != c.want {
			t.Errorf("%s: %s, want %s", c.request, got, c.want)
		}
	}
}

func TestResponsesOfThePreviousRelease(t *testing.T) {
	for _, c := range []struct {
		layout        Layout
		message, want string
		code          error
	}{
		{standard, `{"results":{"N":1}}`, "{1} <nil>", nil},
		{standard, `{"code":41}`, "{0} " + kerr.NotController.Error(), kerr.NotController},
		{Question, `{"result":{"N":1}}`, "{1} <nil>", nil},
		{Question, `{"code":35}`, `{0} broker 1 does not know the call "c"`, ErrUnknownCall},
		{WrappedResult, `{"result":{"Value":{"N":1}}}`, "{1} <nil>", nil},
		{WrappedResult, `{"result":{"Value":null}}`, "{0} <nil>", nil},
		{WrappedResult, `{"code":-1,"text":"busy","result":{"Error":"busy"}}`, "{0} busy", nil},
		{WrappedResult, `{"code":-2,"text":"ended","result":{"Error":"ended"}}`, "{0} ended", ErrObsolete},
		{Question, `{"code":91,"text":"no t","result":{"error":"no t","notFound":"no t"}}`, "{0} no t", kerr.ResourceNotFound},
	} {
		got, err := DefineAs[count, count](c.layout, "c").Ask(t.Context(), responding(c.message), 1, count{})
		if fmt.Sprint(got, err) != c.want || c.code != nil && !errors.Is(err, c.code) || c.code == nil && errors.Unwrap(err) != nil {
			t.Errorf("%s: %v, %v; want %s with the code %v", c.message, got, err, c.want, c.code)
		}
	}
	for message, want := range map[string]int{`[{"N":1},{"N":2}]`: 2, "[]": 0, "null": 0} {
		if got, err := DefineAs[count, []count](Flat, "c").Ask(t.Context(), responding(message), 1, count{}); err != nil || len(got) != want {
			t.Errorf("%s: %v, %v", message, got, err)
		}
	}
}

// The next release sends every call in the standard layout.
func TestEveryLayoutAcceptsTheStandardOne(t *testing.T) {
	type operation struct {
		Args    count `json:"args"`
		Retried bool  `json:"retried,omitempty"`
	}
	for _, layout := range []Layout{Flat, Question, WrappedResult} {
		echoesInBothLayouts(t, layout, count{1})
		echoesInBothLayouts(t, layout, operation{count{1}, true})
	}
}

func echoesInBothLayouts[T comparable](t *testing.T, released Layout, sent T) {
	t.Helper()
	server := New(1, nil)
	DefineAs[T, T](released, "c").Handle(server, func(_ context.Context, req T) (T, error) { return req, nil })
	client := New(2, func(ctx context.Context, _ int32, message []byte) ([]byte, error) {
		return server.Answer(ctx, message), nil
	})
	for _, layout := range []Layout{released, standard} {
		if got, err := DefineAs[T, T](layout, "c").Ask(t.Context(), client, 1, sent); got != sent || err != nil {
			t.Errorf("%+v in the layout %+v of a call with %+v: %+v, %v", sent, layout, released, got, err)
		}
	}
}
