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

// The messages in this file are those of releases 0.3.0 and 0.4.0. A change may add a field to them, and nothing else.

func TestOlderNodesFindTheRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for layout, want := range map[Layout]string{
			standard:      `{"name":"c","timeoutMs":1000,"args":{"N":1}}`,
			Flat:          `{"name":"c","timeoutMs":1000,"N":1}`,
			Question:      `{"name":"c","timeoutMs":1000,"question":{"N":1}}`,
			WrappedResult: `{"name":"c","timeoutMs":1000,"question":{"N":1}}`,
			ErrorInResult: `{"name":"c","timeoutMs":1000,"question":{"N":1}}`,
		} {
			if got, err := layout.encodeRequest(ctx, "c", count{1}); err != nil || string(got) != want || NameOf(got) != "c" {
				t.Errorf("%s, %v; want %s", got, err, want)
			}
		}
	})
}

func TestOlderCallersFindTheResponse(t *testing.T) {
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
		{Question, `{"name":"c"}`, `{"result":{"N":0}}`, nil},
		{WrappedResult, `{"name":"c","question":{"N":1}}`, `{"result":{"Value":{"N":1}}}`, nil},
		{WrappedResult, `{"name":"c"}`, `{"code":91,"text":"no t","result":{"Error":"no t"}}`, notFound},
		{WrappedResult, `{"name":"c"}`, `{"code":-1,"result":{"Error":"the call failed"}}`, errors.New("")},
		{ErrorInResult, `{"name":"c","question":{"N":1}}`, `{"result":{"N":1}}`, nil},
		{ErrorInResult, `{"name":"c"}`, `{"code":-1,"text":"busy","result":{"error":"busy"}}`, errors.New("busy")},
		{ErrorInResult, `{"name":"c"}`, `{"code":91,"text":"no t","result":{"error":"no t","notFound":"no t"}}`, notFound},
	} {
		r := New(1, nil)
		DefineAs[count, count](c.layout, "c").Handle(r, func(_ context.Context, n count) (count, error) { return n, c.failure })
		if got := r.Answer(t.Context(), []byte(c.request)); string(got) != c.want {
			t.Errorf("%s: %s, want %s", c.request, got, c.want)
		}
	}
}

func TestResponsesOfOlderNodes(t *testing.T) {
	const ended = "the link has switched, or is gone"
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
		{WrappedResult, `{"result":{"Value":{"N":0},"Error":"busy"}}`, "{0} busy", nil},
		{WrappedResult, `{"result":{"Value":{"N":0},"Error":"` + ended + `"}}`, "{0} " + ended, ErrObsolete},
		{WrappedResult, `{"result":{"Error":"t-0: ` + ended + `\nt-1: ` + ended + `"}}`, "{0} t-0: " + ended + "\nt-1: " + ended, ErrObsolete},
		{WrappedResult, `{"result":{"Error":"` + ended + `\nbusy"}}`, "{0} " + ended + "\nbusy", nil},
		{ErrorInResult, `{"result":{"N":1,"Error":""}}`, "{1} <nil>", nil},
		{ErrorInResult, `{"result":{"Error":"busy"}}`, "{0} busy", nil},
		{ErrorInResult, `{"result":{"error":"busy"}}`, "{0} busy", nil},
		{ErrorInResult, `{"result":{"notFound":"no t"}}`, "{0} no t", kerr.ResourceNotFound},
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
