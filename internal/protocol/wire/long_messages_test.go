package wire

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestResponseWithTooLongAString(t *testing.T) {
	long := "invalid value " + strings.Repeat("x", 40_000) + ": the cause"
	response := &kmsg.CreateTopicsResponse{Version: 7, Topics: []kmsg.CreateTopicsResponseTopic{{}, {ErrorMessage: &long}}}
	if frame := AppendResponse(nil, 1, response); !bytes.Contains(frame, []byte("invalid value")) || !bytes.Contains(frame, []byte("the cause")) {
		t.Errorf("the frame is %q", frame)
	}
	response.Topics[0].Topic = long
	if AppendResponse(nil, 1, response) != nil {
		t.Error("a name was shortened")
	}
}
