package cli

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestErrorsHaveKafkasNames(t *testing.T) {
	text := "Topic 'orders' already exists."
	for _, tc := range []struct {
		code    int16
		message *string
		class   string
		want    string
	}{
		{3, nil, "org.apache.kafka.common.errors.UnknownTopicOrPartitionException", "This server does not host this topic-partition."},
		{36, &text, "org.apache.kafka.common.errors.TopicExistsException", text},
		{30, nil, "org.apache.kafka.common.errors.GroupAuthorizationException", "Group authorization failed."},
		{87, nil, "org.apache.kafka.common.InvalidRecordException", "This record has failed the validation on broker and hence will be rejected."},
		{9999, nil, "org.apache.kafka.common.errors.UnknownServerException", "The server experienced an unexpected error when processing the request."},
	} {
		var err *Error
		if !errors.As(Refusal(tc.code, tc.message), &err) || err.Class() != tc.class || err.Error() != tc.want {
			t.Errorf("code %d is %v", tc.code, err)
		}
	}
	if err := Refusal(0, nil); err != nil {
		t.Errorf("code 0 is %v", err)
	}
	if !errors.Is(Refused(kerr.GroupIDNotFound), kerr.GroupIDNotFound) {
		t.Error("errors.Is does not find the code")
	}
}
