package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// API keys of the requests between the nodes of a cluster. ApiVersions does not list these keys, and Kafka does not use
// them. The requests use the flexible headers (request v2, response v1), and each has a single version. A later release
// may only append fields, which older nodes ignore. That release must also accept messages without the new fields.
const (
	KeyProgress = 10_000 + iota
	KeyRaft
	KeyFetchMetadata
	KeyJoinCluster
	KeyForward
	KeyRegistry
	KeyActAs
	KeyService
	endOfPeerKeys // one past the last key
)

// DurableOffsetTag is a tagged field of a partition in a follower's Fetch request. It holds the follower's durable end
// offset, an int64.
const DurableOffsetTag = 10_000

// ArrivedTag is a tagged field of a partition in the response to a follower's Fetch request. It holds FetchResult.ArrivedMs, an int64.
const ArrivedTag = 10_000

// peerMessage implements the methods that all messages between nodes share.
type peerMessage struct{}

func (peerMessage) MaxVersion() int16 { return 0 }
func (peerMessage) SetVersion(int16)  {}
func (peerMessage) GetVersion() int16 { return 0 }
func (peerMessage) IsFlexible() bool  { return true }

// newPeerRequest returns an empty request with the given key, or nil if no request between nodes has that key.
func newPeerRequest(key int16) kmsg.Request {
	switch key {
	case KeyProgress:
		return new(ProgressRequest)
	case KeyRaft:
		return new(RaftRequest)
	case KeyFetchMetadata:
		return new(FetchMetadataRequest)
	case KeyJoinCluster:
		return new(JoinClusterRequest)
	case KeyForward:
		return new(ForwardRequest)
	case KeyRegistry:
		return new(RegistryRequest)
	case KeyService:
		return new(ServiceRequest)
	case KeyActAs:
		return new(ActAsRequest)
	}
	return nil
}

// Progress is a follower's durable end offset for one partition.
type Progress struct {
	Topic       [16]byte
	Partition   int32
	LeaderEpoch int32
	Durable     int64 // the end of the log on stable storage
}

const progressSize = 16 + 4 + 4 + 8

// ProgressRequest reports a follower's durable end offsets to a leader after a flush. The follower's next fetch carries
// the same information; this request just delivers it sooner.
type ProgressRequest struct {
	peerMessage
	Broker      int32
	BrokerEpoch int64
	Partitions  []Progress
}

// Key implements kmsg.Request.
func (*ProgressRequest) Key() int16 { return KeyProgress }

// ResponseKind implements kmsg.Request.
func (*ProgressRequest) ResponseKind() kmsg.Response { return new(ProgressResponse) }

// AppendTo implements kmsg.Request.
func (r *ProgressRequest) AppendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(r.Broker))
	b = binary.BigEndian.AppendUint64(b, uint64(r.BrokerEpoch))
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.Partitions)))
	for i := range r.Partitions {
		p := &r.Partitions[i]
		b = append(b, p.Topic[:]...)
		b = binary.BigEndian.AppendUint32(b, uint32(p.Partition))
		b = binary.BigEndian.AppendUint32(b, uint32(p.LeaderEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(p.Durable))
	}
	return b
}

// ReadFrom implements kmsg.Request.
func (r *ProgressRequest) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.Broker, r.BrokerEpoch = in.int32(), in.int64()
	for n := in.arrayLength(false, progressSize); n > 0; n-- {
		var p Progress
		copy(p.Topic[:], in.take(16))
		p.Partition, p.LeaderEpoch, p.Durable = in.int32(), in.int32(), in.int64()
		r.Partitions = append(r.Partitions, p)
	}
	if in.failed {
		return fmt.Errorf("%w: Progress request", ErrMalformed)
	}
	return nil
}

// ProgressResponse acknowledges a ProgressRequest.
type ProgressResponse struct{ peerMessage }

// Key implements kmsg.Response.
func (*ProgressResponse) Key() int16 { return KeyProgress }

// RequestKind implements kmsg.Response.
func (*ProgressResponse) RequestKind() kmsg.Request { return new(ProgressRequest) }

// AppendTo implements kmsg.Response.
func (*ProgressResponse) AppendTo(b []byte) []byte { return b }

// ReadFrom implements kmsg.Response.
func (*ProgressResponse) ReadFrom([]byte) error { return nil }
