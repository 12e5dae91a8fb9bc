package wire

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// ArchiveCall names what an ArchiveRequest asks for. The package that answers it defines the bodies.
type ArchiveCall string

const (
	ChangeTier    ArchiveCall = "change tier"    // to the active controller
	ChangeArchive ArchiveCall = "change archive" // to the active controller
	FindTail      ArchiveCall = "find tail"      // from a new replica to its leader
	RelayCommand  ArchiveCall = "command"        // to the active controller's node
	// The active controller's node sends these to the leaders, in each step of the backup.
	CheckBucket       ArchiveCall = "check"
	PauseWatermarks   ArchiveCall = "pause"
	ReleaseWatermarks ArchiveCall = "release"
	CopyBatches       ArchiveCall = "copy"
)

// ArchiveRequest is a request about tiered storage or the backup. Such requests are rare, so their bodies are JSON.
type ArchiveRequest struct {
	peerMessage
	Call ArchiveCall
	Body []byte
}

// NewArchiveRequest returns a request. The body must be valid for encoding/json.
func NewArchiveRequest(call ArchiveCall, body any) *ArchiveRequest {
	text, _ := json.Marshal(body)
	return &ArchiveRequest{Call: call, Body: text}
}

// Key implements kmsg.Request.
func (*ArchiveRequest) Key() int16 { return KeyArchive }

// ResponseKind implements kmsg.Request.
func (*ArchiveRequest) ResponseKind() kmsg.Response { return new(ArchiveResponse) }

// MaxWait returns how long the request may take.
func (r *ArchiveRequest) MaxWait() time.Duration {
	if r.Call == CopyBatches || r.Call == FindTail {
		return 2 * time.Minute
	}
	return 0
}

// AppendTo implements kmsg.Request.
func (r *ArchiveRequest) AppendTo(b []byte) []byte {
	return appendCompact(appendCompact(b, string(r.Call)), r.Body)
}

// ReadFrom implements kmsg.Request.
func (r *ArchiveRequest) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.Call, r.Body = ArchiveCall(in.string()), in.compactBytes()
	return in.finish("Archive request")
}

// ArchiveResponse answers an ArchiveRequest. After an error, the body is its message.
type ArchiveResponse struct {
	peerMessage
	ErrorCode int16
	Body      []byte
}

// Key implements kmsg.Response.
func (*ArchiveResponse) Key() int16 { return KeyArchive }

// RequestKind implements kmsg.Response.
func (*ArchiveResponse) RequestKind() kmsg.Request { return new(ArchiveRequest) }

// AppendTo implements kmsg.Response.
func (r *ArchiveResponse) AppendTo(b []byte) []byte {
	return appendCompact(binary.BigEndian.AppendUint16(b, uint16(r.ErrorCode)), r.Body)
}

// ReadFrom implements kmsg.Response.
func (r *ArchiveResponse) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.ErrorCode, r.Body = in.int16(), in.compactBytes()
	return in.finish("Archive response")
}

// ServeArchive decodes a request for a handler, and encodes the handler's answer.
func ServeArchive[Q, A any](r *ArchiveRequest, reply func(kmsg.Response), handle func(Q, func(A, error))) {
	answer := func(a A, err error) {
		if err != nil {
			reply(&ArchiveResponse{ErrorCode: kafka.AsErrorCode(err).Code(), Body: []byte(err.Error())})
			return
		}
		text, _ := json.Marshal(a)
		reply(&ArchiveResponse{Body: text})
	}
	var q Q
	if err := json.Unmarshal(r.Body, &q); err != nil {
		answer(*new(A), fmt.Errorf("%w: %v", kafka.InvalidRequest, err))
		return
	}
	handle(q, answer)
}

// ArchiveAnswer returns a callback that decodes the response to an ArchiveRequest.
func ArchiveAnswer[A any](answered func(A, error)) func(kmsg.Response, error) {
	return func(response kmsg.Response, err error) {
		var a A
		if r, _ := response.(*ArchiveResponse); err == nil && r.ErrorCode != 0 {
			err = &kafka.Error{Code: kafka.ErrorCode(r.ErrorCode), Message: string(r.Body)}
		} else if err == nil {
			err = json.Unmarshal(r.Body, &a)
		}
		answered(a, err)
	}
}
