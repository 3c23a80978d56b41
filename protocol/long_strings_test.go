package protocol

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestResponseWithALongStringIsSent(t *testing.T) {
	for _, version := range []int16{2, 7} {
		name, message := strings.Repeat("n", longestString), "x"+strings.Repeat("ä", longestString)
		sent := &kmsg.CreateTopicsResponse{Version: version, Topics: []kmsg.CreateTopicsResponseTopic{{Topic: name, ErrorCode: 17, ErrorMessage: new(message)}}}
		got := &kmsg.CreateTopicsResponse{Version: version}
		if _, err := ReadResponse(AppendResponse(nil, 1, sent)[4:], got); err != nil {
			t.Fatal(err)
		}
		topic := got.Topics[0]
		if topic.Topic != name || topic.ErrorCode != 17 || *topic.ErrorMessage != message[:longestString-4]+"..." {
			t.Errorf("version %d: code %d, with %d bytes of name and %d of message", version, topic.ErrorCode, len(topic.Topic), len(*topic.ErrorMessage))
		}
		if *sent.Topics[0].ErrorMessage != message {
			t.Error("the encoder has changed the response")
		}
	}
}
