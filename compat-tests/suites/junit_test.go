package main

import (
	"strings"
	"testing"
)

func TestListedMethodWithoutAResultIsAnError(t *testing.T) {
	raw := []byte(`<testsuite><testcase classname="a.OrdersTest" name="testSend(ClusterInstance)[1]"/></testsuite>`)
	ran, absent := entry{name: "a.OrdersTest#testSend(b.ClusterInstance)"}, entry{name: "a.OrdersTest#testSendTwice()"}
	if err := junitResults(raw, []entry{ran}, func(result) {}); err != nil {
		t.Errorf("every method has a result: got %v", err)
	}
	if err := junitResults(raw, []entry{ran, absent}, func(result) {}); err == nil || !strings.Contains(err.Error(), "testSendTwice") {
		t.Errorf("got %v, want an error that names testSendTwice", err)
	}
}
