package wire

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// OtherListenersTag is a tagged field of a DescribeCluster response. It holds the ids of the running nodes that the response
// leaves out because they lack the client's listener, as int32 values.
const OtherListenersTag = 10_000

// Tagged fields of a DescribeQuorum response. Each holds node ids, as int32 values, and is absent if there are none.
const (
	// JoiningVotersTag lists the nodes that are about to become voters.
	JoiningVotersTag = 10_000 + iota
	// DisplacedNodesTag lists the nodes that are down, and at whose address a node of another cluster has answered.
	DisplacedNodesTag
	// OutdatedNodesTag lists the nodes that cannot return with their metadata, because the quorum was recovered.
	OutdatedNodesTag
	// LeftOutNodesTag lists the nodes that cannot return without an invitation, because the authority was replaced.
	LeftOutNodesTag
	// LaggingVotersTag lists the voters that do not store what the leader appends, whether they are running or not.
	LaggingVotersTag
)

// RaftRequest carries messages between two members of the metadata quorum. It includes the sender's address, because
// the receiver's metadata may not contain that address yet.
type RaftRequest struct {
	peerMessage
	Cluster  string
	From, To uint64 // member ids
	Host     string
	Port     uint16
	Messages [][]byte // in order; a request without messages only asks which node has the address
	// Generation changes when an operator recovers the quorum. It is 0 if the sender does not know it.
	Generation int64
	// Node is the node id of the member To. It is valid only if Generation and To are not 0, and is -1 if unknown.
	Node int32
	// Part takes the place of Messages for a message that is too large for one request.
	Part *RaftPart
}

// RaftPart is a piece of a message. The pieces follow each other in order.
type RaftPart struct {
	Checksum     uint32 // CRC-32C of the whole message
	Size, Offset int64  // of the whole message, and of Bytes in it
	Bytes        []byte
}

// Key implements kmsg.Request.
func (*RaftRequest) Key() int16 { return KeyRaft }

// ResponseKind implements kmsg.Request.
func (*RaftRequest) ResponseKind() kmsg.Response { return new(RaftResponse) }

// MaxWait allows time to transfer a large snapshot over a slow network. The receiver itself responds immediately.
func (r *RaftRequest) MaxWait() time.Duration {
	size := 0
	for _, m := range r.Messages {
		size += len(m)
	}
	return time.Duration(size>>20) * time.Second
}

// AppendTo implements kmsg.Request.
func (r *RaftRequest) AppendTo(b []byte) []byte {
	b = appendCompact(b, r.Cluster)
	b = binary.BigEndian.AppendUint64(b, r.From)
	b = binary.BigEndian.AppendUint64(b, r.To)
	b = appendCompact(b, r.Host)
	b = binary.BigEndian.AppendUint16(b, r.Port)
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.Messages)))
	for _, m := range r.Messages {
		b = appendCompact(b, m)
	}
	b = binary.BigEndian.AppendUint64(b, uint64(r.Generation))
	b = binary.BigEndian.AppendUint32(b, uint32(r.Node))
	if r.Part == nil {
		return b
	}
	b = binary.BigEndian.AppendUint32(b, r.Part.Checksum)
	b = binary.BigEndian.AppendUint64(b, uint64(r.Part.Size))
	b = binary.BigEndian.AppendUint64(b, uint64(r.Part.Offset))
	return appendCompact(b, r.Part.Bytes)
}

// ReadFrom implements kmsg.Request.
func (r *RaftRequest) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.Cluster, r.From, r.To = in.string(), uint64(in.int64()), uint64(in.int64())
	r.Host, r.Port = in.string(), uint16(in.int16())
	for n := in.arrayLength(false, 1); n > 0; n-- {
		r.Messages = append(r.Messages, in.compactBytes())
	}
	if len(in.b) > 0 {
		r.Generation, r.Node = in.int64(), in.int32()
	}
	if len(in.b) > 0 {
		r.Part = &RaftPart{uint32(in.int32()), in.int64(), in.int64(), in.compactBytes()}
	}
	return in.finish("Raft request")
}

// RaftResponse reports whether the receiver is the intended recipient of the messages.
type RaftResponse struct {
	peerMessage
	ErrorCode int16
	// The fields below describe a receiver in the sender's cluster. They are empty if it has accepted messages.
	Generation int64 // as in RaftRequest
	Node       int32
	Members    []MemberAddress // the receiver itself, and then the members that it has heard from
	// Received is how much the receiver has of a message that arrives in parts. It needs Members. Version 0.9 reads it.
	Received int64
}

// MemberAddress is the address that a member of the metadata quorum has announced.
type MemberAddress struct {
	ID   uint64
	Host string
	Port uint16
}

// Key implements kmsg.Response.
func (*RaftResponse) Key() int16 { return KeyRaft }

// RequestKind implements kmsg.Response.
func (*RaftResponse) RequestKind() kmsg.Request { return new(RaftRequest) }

// AppendTo implements kmsg.Response.
func (r *RaftResponse) AppendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(r.ErrorCode))
	if len(r.Members) == 0 {
		return b
	}
	b = binary.BigEndian.AppendUint64(b, uint64(r.Generation))
	b = binary.BigEndian.AppendUint32(b, uint32(r.Node))
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.Members)))
	for _, m := range r.Members {
		b = binary.BigEndian.AppendUint64(b, m.ID)
		b = appendCompact(b, m.Host)
		b = binary.BigEndian.AppendUint16(b, m.Port)
	}
	if r.Received > 0 {
		b = binary.BigEndian.AppendUint64(b, uint64(r.Received))
	}
	return b
}

// ReadFrom implements kmsg.Response.
func (r *RaftResponse) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.ErrorCode = in.int16()
	if len(in.b) > 0 {
		r.Generation, r.Node = in.int64(), in.int32()
		for n := in.arrayLength(false, 11); n > 0; n-- {
			r.Members = append(r.Members, MemberAddress{uint64(in.int64()), in.string(), uint16(in.int16())})
		}
	}
	if len(in.b) > 0 {
		r.Received = in.int64()
	}
	return in.finish("Raft response")
}

// FetchMetadataRequest reads committed batches of the metadata log from any node. The node responds when there are
// batches, when the leader changes, or after MaxWaitMillis.
type FetchMetadataRequest struct {
	peerMessage
	Cluster       string
	Node          int32  // the node that sends the request
	RaftID        uint64 // its id in the metadata quorum
	Offset        int64  // where to start
	MaxBytes      int32
	MaxWaitMillis int32
}

// Key implements kmsg.Request.
func (*FetchMetadataRequest) Key() int16 { return KeyFetchMetadata }

// ResponseKind implements kmsg.Request.
func (*FetchMetadataRequest) ResponseKind() kmsg.Response { return new(FetchMetadataResponse) }

// MaxWait returns how long the receiver may hold the request.
func (r *FetchMetadataRequest) MaxWait() time.Duration {
	return time.Duration(r.MaxWaitMillis) * time.Millisecond
}

// AppendTo implements kmsg.Request.
func (r *FetchMetadataRequest) AppendTo(b []byte) []byte {
	b = appendCompact(b, r.Cluster)
	b = binary.BigEndian.AppendUint32(b, uint32(r.Node))
	b = binary.BigEndian.AppendUint64(b, r.RaftID)
	b = binary.BigEndian.AppendUint64(b, uint64(r.Offset))
	b = binary.BigEndian.AppendUint32(b, uint32(r.MaxBytes))
	return binary.BigEndian.AppendUint32(b, uint32(r.MaxWaitMillis))
}

// ReadFrom implements kmsg.Request.
func (r *FetchMetadataRequest) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.Cluster, r.Node, r.RaftID = in.string(), in.int32(), uint64(in.int64())
	r.Offset, r.MaxBytes, r.MaxWaitMillis = in.int64(), in.int32(), in.int32()
	return in.finish("FetchMetadata request")
}

// MetadataBatch is a committed batch and its offset.
type MetadataBatch struct {
	Offset int64
	Bytes  []byte
}

// FetchMetadataResponse contains committed batches or a snapshot.
type FetchMetadataResponse struct {
	peerMessage
	ErrorCode int16
	// Leader is the node that leads the quorum, as far as the responding node knows, or -1.
	Leader    int32
	Host      string
	Port      uint16
	Epoch     int32 // the leader's epoch
	Committed int64 // end of the committed log, as far as the responding node knows
	// Snapshot means that Batches contains a complete copy of the state, which replaces all earlier batches. The
	// batches of a snapshot all have the same offset.
	Snapshot bool
	Batches  []MetadataBatch
	// Generation is as in RaftRequest.
	Generation int64
}

// Key implements kmsg.Response.
func (*FetchMetadataResponse) Key() int16 { return KeyFetchMetadata }

// RequestKind implements kmsg.Response.
func (*FetchMetadataResponse) RequestKind() kmsg.Request { return new(FetchMetadataRequest) }

// AppendTo implements kmsg.Response.
func (r *FetchMetadataResponse) AppendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(r.ErrorCode))
	b = binary.BigEndian.AppendUint32(b, uint32(r.Leader))
	b = appendCompact(b, r.Host)
	b = binary.BigEndian.AppendUint16(b, r.Port)
	b = binary.BigEndian.AppendUint32(b, uint32(r.Epoch))
	b = binary.BigEndian.AppendUint64(b, uint64(r.Committed))
	b = appendBool(b, r.Snapshot)
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.Batches)))
	for _, m := range r.Batches {
		b = binary.BigEndian.AppendUint64(b, uint64(m.Offset))
		b = appendCompact(b, m.Bytes)
	}
	return binary.BigEndian.AppendUint64(b, uint64(r.Generation))
}

// ReadFrom implements kmsg.Response.
func (r *FetchMetadataResponse) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.ErrorCode, r.Leader, r.Host, r.Port = in.int16(), in.int32(), in.string(), uint16(in.int16())
	r.Epoch, r.Committed, r.Snapshot = in.int32(), in.int64(), in.bool()
	for n := in.arrayLength(false, 9); n > 0; n-- {
		r.Batches = append(r.Batches, MetadataBatch{in.int64(), in.compactBytes()})
	}
	if len(in.b) > 0 {
		r.Generation = in.int64()
	}
	return in.finish("FetchMetadata response")
}

// appendCompact appends a compact string or byte array.
func appendCompact[T string | []byte](b []byte, text T) []byte {
	b = binary.AppendUvarint(b, uint64(len(text))+1)
	return append(b, text...)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// finish returns an error if the message was malformed. It ignores fields that a later release has appended.
func (r *reader) finish(what string) error {
	if r.failed {
		return fmt.Errorf("%w: %s", ErrMalformed, what)
	}
	return nil
}
