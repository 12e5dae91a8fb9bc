package wire

import (
	"encoding/binary"

	"github.com/gregorhq/gregor/internal/base/openfile"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Range is a part of a file that is sent unchanged. The Range holds a reference to the file.
type Range struct {
	File     openfile.File
	Position int64
	Size     int
}

// Release drops the reference to the file, if there is one.
func (r Range) Release() {
	if r.File != nil {
		_ = r.File.Release()
	}
}

// Splice is a file range that the server inserts into a response as it sends the response.
type Splice struct {
	At int // the buffer index at which the range is inserted
	Range
}

// FetchResult is the result for one partition of a Fetch request.
type FetchResult struct {
	Partition        int32
	Error            kafka.ErrorCode
	HighWatermark    int64 // -1 if unknown
	LastStableOffset int64 // -1 if unknown
	LogStart         int64 // -1 if unknown
	// Aborted lists the aborted transactions in the range. For read_uncommitted it must be nil, which is sent as null.
	Aborted          []AbortedTransaction
	PreferredReplica kafka.NodeID // -1 if the client should use this replica (KIP-392)
	Records          Range
	// More contains the ranges that follow Records, if the records are not in one piece. Records is then not empty.
	More []Range
	// DivergingEpoch and DivergingEnd tell a follower where its log diverges from the leader's (KIP-595). Both are -1
	// if the logs do not diverge.
	DivergingEpoch int32
	DivergingEnd   int64
	// Leader and LeaderEpoch identify the current leader if it is another node (KIP-951). Otherwise, both are -1.
	Leader      kafka.NodeID
	LeaderEpoch int32
	// ArrivedMs tells a follower by when the records had arrived at the leader. It is 0 if that is recent.
	ArrivedMs int64
}

// Size returns the size of the records in bytes.
func (r *FetchResult) Size() int {
	size := r.Records.Size
	for _, more := range r.More {
		size += more.Size
	}
	return size
}

// Release drops the records, and the references to their files.
func (r *FetchResult) Release() {
	r.Records.Release()
	for _, more := range r.More {
		more.Release()
	}
	r.Records, r.More = Range{}, nil
}

// AbortedTransaction is the producer id and first offset of an aborted transaction.
type AbortedTransaction struct {
	Producer    int64
	FirstOffset int64
}

// NewFetchResult returns an empty result, with all fields at the protocol's defaults.
func NewFetchResult(partition int32) FetchResult {
	return FetchResult{Partition: partition, HighWatermark: -1, LastStableOffset: -1, LogStart: -1, PreferredReplica: -1,
		DivergingEpoch: -1, DivergingEnd: -1, Leader: -1, LeaderEpoch: -1}
}

// FetchResponse encodes a Fetch response. Callers append its parts in order. They call Begin first and End last. In
// between, for each topic, they call BeginTopic, then Partition for each partition, then EndTopic. Records are not
// copied: they are spliced in from files when the frame is sent.
type FetchResponse struct {
	Version int16
	Splices []Splice
	extra   int64 // the total size of the splices
}

func (w *FetchResponse) flexible() bool { return w.Version >= 12 }

// Begin appends the start of the frame, the throttle time, the fetch session's error code and id, and the number of
// topics.
func (w *FetchResponse) Begin(b []byte, correlation int32, throttleMs int32, code kafka.ErrorCode, session int32, topics int) []byte {
	b = BeginFrame(b, correlation, w.flexible())
	b = binary.BigEndian.AppendUint32(b, uint32(throttleMs))
	if w.Version >= 7 {
		b = binary.BigEndian.AppendUint16(b, uint16(code))
		b = binary.BigEndian.AppendUint32(b, uint32(session))
	}
	return appendArrayLength(b, w.flexible(), topics)
}

// BeginTopic appends a topic's name and partition count. From version 13 on, the topic's id replaces its name.
func (w *FetchResponse) BeginTopic(b []byte, name string, id kafka.TopicID, partitions int) []byte {
	if w.Version >= 13 {
		b = append(b, id[:]...)
	} else {
		b = appendString(b, w.flexible(), name)
	}
	return appendArrayLength(b, w.flexible(), partitions)
}

// Partition appends the result for one partition. It takes ownership of the references to the files that hold the
// records.
func (w *FetchResponse) Partition(b []byte, r *FetchResult) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(r.Partition))
	b = binary.BigEndian.AppendUint16(b, uint16(r.Error))
	b = binary.BigEndian.AppendUint64(b, uint64(r.HighWatermark))
	b = binary.BigEndian.AppendUint64(b, uint64(r.LastStableOffset))
	if w.Version >= 5 {
		b = binary.BigEndian.AppendUint64(b, uint64(r.LogStart))
	}
	b = w.aborted(b, r.Aborted)
	if w.Version >= 11 {
		b = binary.BigEndian.AppendUint32(b, uint32(r.PreferredReplica))
	}
	// Records are never null, because librdkafka reports null as an invalid message set.
	size := r.Size()
	if w.flexible() {
		b = binary.AppendUvarint(b, uint64(size)+1)
	} else {
		b = binary.BigEndian.AppendUint32(b, uint32(size))
	}
	if size > 0 {
		w.Splices = append(w.Splices, Splice{At: len(b), Range: r.Records})
		for _, more := range r.More {
			w.Splices = append(w.Splices, Splice{At: len(b), Range: more})
		}
		w.extra += int64(size)
	} else {
		r.Records.Release()
	}
	if w.flexible() {
		b = w.tags(b, r)
	}
	return b
}

func (w *FetchResponse) aborted(b []byte, list []AbortedTransaction) []byte {
	if list == nil {
		if w.flexible() {
			return append(b, 0)
		}
		return append(b, 0xff, 0xff, 0xff, 0xff)
	}
	b = appendArrayLength(b, w.flexible(), len(list))
	for _, a := range list {
		b = binary.BigEndian.AppendUint64(b, uint64(a.Producer))
		b = binary.BigEndian.AppendUint64(b, uint64(a.FirstOffset))
		if w.flexible() {
			b = append(b, 0)
		}
	}
	return b
}

func (w *FetchResponse) tags(b []byte, r *FetchResult) []byte {
	diverging, leader := r.DivergingEpoch >= 0, r.LeaderEpoch >= 0
	count := byte(0)
	if diverging {
		count++
	}
	if leader {
		count++
	}
	if r.ArrivedMs != 0 {
		count++
	}
	b = append(b, count)
	if diverging {
		b = append(b, 0, 13) // tag 0, size 13: epoch, end offset and no tagged fields
		b = binary.BigEndian.AppendUint32(b, uint32(r.DivergingEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(r.DivergingEnd))
		b = append(b, 0)
	}
	if leader {
		b = appendLeader(append(b, 1), r.Leader, r.LeaderEpoch)
	}
	if r.ArrivedMs != 0 {
		b = append(binary.AppendUvarint(b, ArrivedTag), 8)
		b = binary.BigEndian.AppendUint64(b, uint64(r.ArrivedMs))
	}
	return b
}

// EndTopic appends the end of a topic.
func (w *FetchResponse) EndTopic(b []byte) []byte {
	if w.flexible() {
		b = append(b, 0)
	}
	return b
}

// End appends the endpoints of the leaders named in the partition results, and completes the frame.
func (w *FetchResponse) End(b []byte, endpoints []Endpoint) []byte {
	if w.flexible() {
		if w.Version >= 16 && len(endpoints) > 0 {
			b = appendEndpoints(append(b, 1, 0), endpoints)
		} else {
			b = append(b, 0)
		}
	}
	return EndFrame(b, w.extra)
}

// SetThrottle replaces the throttle time in a frame that was started with Begin.
func (w *FetchResponse) SetThrottle(frame []byte, throttleMs int32) {
	at := 8 // after the size and the correlation id
	if w.flexible() {
		at++ // the header's tagged fields
	}
	binary.BigEndian.PutUint32(frame[at:], uint32(throttleMs))
}
