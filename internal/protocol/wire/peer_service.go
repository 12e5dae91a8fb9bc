package wire

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// ServiceCall names what a ServiceRequest asks for. The package that answers it defines the bodies.
type ServiceCall string

const (
	ChangeTier    ServiceCall = "change tier"    // to the active controller
	ChangeArchive ServiceCall = "change archive" // to the active controller
	FindTail      ServiceCall = "find tail"      // from a new replica to its leader
	RelayCommand  ServiceCall = "command"        // to the active controller's node
	// The active controller's node sends these to the leaders, in each step of the backup.
	CheckBucket       ServiceCall = "check"
	PauseWatermarks   ServiceCall = "pause"
	ReleaseWatermarks ServiceCall = "release"
	CopyBatches       ServiceCall = "copy"

	ReportSettings ServiceCall = "report settings" // from the active controller's node to all nodes, before a resume

	ChangeBucketEpoch ServiceCall = "change bucket epoch" // to the active controller
	AdoptObjects      ServiceCall = "adopt objects"       // from its node to a leader
	AdoptList         ServiceCall = "adopt list"          // from that leader to the active controller
	CheckObjects      ServiceCall = "check objects"       // from the active controller's node to a leader
	DropBucket        ServiceCall = "drop bucket"         // to the active controller

	RelayLinkCommand ServiceCall = "link command" // to the active controller's node
	ReportLink       ServiceCall = "report link"  // from there to the leaders
	VerifyPartitions ServiceCall = "verify"       // likewise

	RelayErase     ServiceCall = "erase"           // to the active controller's node
	MarkKey        ServiceCall = "mark key"        // from there to all nodes
	ReportErasures ServiceCall = "report erasures" // likewise

	RelayEraseBefore ServiceCall = "erase before"    // to the active controller's node
	ReadTombstones   ServiceCall = "read tombstones" // from there to all nodes

	RotateAuthority ServiceCall = "rotate authority" // from a command to the node on its machine
	RelayRotation   ServiceCall = "rotation"         // from there to the active controller's node
	ReportAuthority ServiceCall = "report authority" // from there to all nodes
	SendAuthority   ServiceCall = "send authority"   // from a node that lacks the new key to the others

	CheckKeys ServiceCall = "check keys" // from the active controller's node to all nodes

	RelayTrashCommand ServiceCall = "trash command"      // to the active controller's node
	RelayTrashQuery   ServiceCall = "trash query"        // likewise
	KeepRecords       ServiceCall = "keep records"       // from a leader to there, before it trims
	ReportTrash       ServiceCall = "report trash"       // from there to all nodes
	ReadTrash         ServiceCall = "read trash"         // from the leader of a topic that is being restored to a node with a copy
	NoteOutcomes      ServiceCall = "note outcomes"      // from a transaction coordinator to the active controller's node
	CheckTransactions ServiceCall = "check transactions" // from there to all nodes, before a restore ends
	RestorePositions  ServiceCall = "restore positions"  // likewise

	ReportOpinion ServiceCall = "report opinion" // from each node to all others: its time, and its settings about deletions

	HandOver ServiceCall = "hand over" // from the active controller's node to leaders, or from a stopping node to itself

	ReportLogEnds ServiceCall = "report log ends" // from the active controller's node to replicas, before an unclean election

	RelayPlacement ServiceCall = "placement"   // to the active controller
	DescribeLayout ServiceCall = "layout"      // likewise
	ReportLoad     ServiceCall = "report load" // from there to all nodes
)

// ServiceRequest is a request between the nodes' background services, such as the backup. Such requests are rare, so
// their bodies are JSON.
type ServiceRequest struct {
	peerMessage
	Call ServiceCall
	Body []byte
}

// NewServiceRequest returns a request. The body must be valid for encoding/json.
func NewServiceRequest(call ServiceCall, body any) *ServiceRequest {
	text, _ := json.Marshal(body)
	return &ServiceRequest{Call: call, Body: text}
}

// Key implements kmsg.Request.
func (*ServiceRequest) Key() int16 { return KeyService }

// ResponseKind implements kmsg.Request.
func (*ServiceRequest) ResponseKind() kmsg.Response { return new(ServiceResponse) }

// MaxWait returns how long the request may take.
func (r *ServiceRequest) MaxWait() time.Duration {
	if r.Call == CopyBatches || r.Call == FindTail {
		return 2 * time.Minute
	}
	if r.Call == RelayLinkCommand || r.Call == DescribeLayout || r.Call == RelayTrashCommand || r.Call == RelayTrashQuery || r.Call == KeepRecords {
		return 20 * time.Second
	}
	return 0
}

// AppendTo implements kmsg.Request.
func (r *ServiceRequest) AppendTo(b []byte) []byte {
	return appendCompact(appendCompact(b, string(r.Call)), r.Body)
}

// ReadFrom implements kmsg.Request.
func (r *ServiceRequest) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.Call, r.Body = ServiceCall(in.string()), in.compactBytes()
	return in.finish("Service request")
}

// ServiceResponse answers a ServiceRequest. After an error, the body is its message.
type ServiceResponse struct {
	peerMessage
	ErrorCode int16
	Body      []byte
}

// Key implements kmsg.Response.
func (*ServiceResponse) Key() int16 { return KeyService }

// RequestKind implements kmsg.Response.
func (*ServiceResponse) RequestKind() kmsg.Request { return new(ServiceRequest) }

// AppendTo implements kmsg.Response.
func (r *ServiceResponse) AppendTo(b []byte) []byte {
	return appendCompact(binary.BigEndian.AppendUint16(b, uint16(r.ErrorCode)), r.Body)
}

// ReadFrom implements kmsg.Response.
func (r *ServiceResponse) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.ErrorCode, r.Body = in.int16(), in.compactBytes()
	return in.finish("Service response")
}

// Serve decodes a request for a handler, and encodes the handler's answer.
func Serve[Q, A any](r *ServiceRequest, reply func(kmsg.Response), handle func(Q, func(A, error))) {
	answer := func(a A, err error) {
		if err != nil {
			reply(&ServiceResponse{ErrorCode: kafka.AsErrorCode(err).Code(), Body: []byte(err.Error())})
			return
		}
		text, _ := json.Marshal(a)
		reply(&ServiceResponse{Body: text})
	}
	var q Q
	if err := json.Unmarshal(r.Body, &q); err != nil {
		answer(*new(A), fmt.Errorf("%w: %v", kafka.InvalidRequest, err))
		return
	}
	handle(q, answer)
}

// ServiceAnswer returns a callback that decodes the response to a ServiceRequest.
func ServiceAnswer[A any](answered func(A, error)) func(kmsg.Response, error) {
	return func(response kmsg.Response, err error) {
		var a A
		if r, _ := response.(*ServiceResponse); err == nil && r.ErrorCode != 0 {
			err = &kafka.Error{Code: kafka.ErrorCode(r.ErrorCode), Message: string(r.Body)}
		} else if err == nil {
			err = json.Unmarshal(r.Body, &a)
		}
		answered(a, err)
	}
}
