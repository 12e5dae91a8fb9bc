package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Produce is a Produce request (versions 3 to 13) that is decoded in place. ParseProduce validates the whole request up
// front, so a malformed request has no effect, and NextTopic and NextPartition cannot fail.
type Produce struct {
	TransactionalID []byte // nil if the request has no transactional id
	Acks            int16
	TimeoutMs       int32
	Topics          int // number of topics
	Partitions      int // number of partitions across all topics

	version    int16
	r          reader
	topics     int // topics that NextTopic has not returned yet
	partitions int // partitions of the current topic that NextPartition has not returned yet
	inTopic    bool
}

// ProduceTopic identifies a topic: by name up to version 12, by id from version 13 on.
type ProduceTopic struct {
	Name []byte // aliases the frame
	ID   kafka.TopicID
}

// ParseProduce checks the structure of a Produce request.
func ParseProduce(version int16, body []byte) (Produce, error) {
	p := Produce{version: version, r: reader{b: body}}
	p.readPreamble()
	walk := p
	for {
		_, ok := walk.NextTopic()
		if !ok {
			break
		}
		p.Topics++
		for {
			if _, _, ok := walk.NextPartition(); !ok {
				break
			}
			p.Partitions++
		}
	}
	if walk.flexible() {
		walk.r.skipTags()
	}
	if walk.r.failed {
		return Produce{}, fmt.Errorf("%w: Produce version %d", ErrMalformed, version)
	}
	return p, nil
}

func (p *Produce) flexible() bool { return p.version >= 9 }

// ProducesWithoutAcks reports whether a Produce request has acks=0. It needs only the start of the body.
func ProducesWithoutAcks(version int16, body []byte) bool {
	p := Produce{version: version, r: reader{b: body}}
	p.readAcks()
	return p.Acks == 0 && !p.r.failed
}

func (p *Produce) readPreamble() {
	p.readAcks()
	p.TimeoutMs = p.r.int32()
	p.topics = p.r.arrayLength(p.flexible(), 3)
}

func (p *Produce) readAcks() {
	if p.flexible() {
		p.TransactionalID = p.r.compactBytes()
	} else {
		p.TransactionalID = p.r.nullableString()
	}
	p.Acks = p.r.int16()
}

// NextTopic returns the next topic. It skips the remaining partitions of the current one.
func (p *Produce) NextTopic() (topic ProduceTopic, ok bool) {
	for p.inTopic {
		if _, _, more := p.NextPartition(); !more {
			break
		}
	}
	if p.topics == 0 || p.r.failed {
		return topic, false
	}
	p.topics--
	switch {
	case p.version >= 13:
		copy(topic.ID[:], p.r.take(16))
	case p.flexible():
		topic.Name = p.r.compactBytes()
	default:
		topic.Name = p.r.nullableString()
	}
	p.partitions = p.r.arrayLength(p.flexible(), 5)
	p.inTopic = true
	return topic, !p.r.failed
}

// NextPartition returns the next partition of the current topic. The returned records alias the frame, and are nil if
// the request's records field is null.
func (p *Produce) NextPartition() (partition int32, records []byte, ok bool) {
	if !p.inTopic || p.r.failed {
		return 0, nil, false
	}
	if p.partitions == 0 {
		p.inTopic = false
		if p.flexible() {
			p.r.skipTags()
		}
		return 0, nil, false
	}
	p.partitions--
	partition = p.r.int32()
	if p.flexible() {
		records = p.r.compactBytes()
		p.r.skipTags()
	} else if n := p.r.int32(); n >= 0 {
		records = p.r.take(int(n))
	}
	return partition, records, !p.r.failed
}

// RecordError describes an error in one record, which it identifies by its index in the batch (KIP-467).
type RecordError struct {
	Index   int32
	Message string
}

// ProduceResult is the result for one partition of a Produce request.
type ProduceResult struct {
	Partition  int32
	Error      kafka.ErrorCode
	BaseOffset int64 // -1 on errors
	AppendTime int64 // Unix milliseconds if the topic uses LogAppendTime, otherwise -1
	LogStart   int64 // -1 on errors
	Message    string
	Records    []RecordError
	// Leader and LeaderEpoch identify the current leader if it is another node (KIP-951). Otherwise, both are -1.
	Leader      kafka.NodeID
	LeaderEpoch int32
}

// Endpoint is a node's client-facing address.
type Endpoint struct {
	Node kafka.NodeID
	Host string
	Port int32
	Rack string // "" is sent as null
}

// ProduceResponse encodes a Produce response. Callers append its parts in order: Begin, then BeginTopic, the partitions
// and EndTopic for each topic, then End.
type ProduceResponse struct {
	Version int16
}

func (w ProduceResponse) flexible() bool { return w.Version >= 9 }

// Begin appends the start of the frame and the number of topics.
func (w ProduceResponse) Begin(b []byte, correlation int32, topics int) []byte {
	b = BeginFrame(b, correlation, w.flexible())
	return appendArrayLength(b, w.flexible(), topics)
}

// BeginTopic appends a topic's name, or its id from version 13 on, and its partition count.
func (w ProduceResponse) BeginTopic(b []byte, name string, id kafka.TopicID, partitions int) []byte {
	if w.Version >= 13 {
		b = append(b, id[:]...)
	} else {
		b = appendString(b, w.flexible(), name)
	}
	return appendArrayLength(b, w.flexible(), partitions)
}

// Partition appends the result for one partition.
func (w ProduceResponse) Partition(b []byte, r *ProduceResult) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(r.Partition))
	b = binary.BigEndian.AppendUint16(b, uint16(r.Error))
	b = binary.BigEndian.AppendUint64(b, uint64(r.BaseOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(r.AppendTime))
	if w.Version >= 5 {
		b = binary.BigEndian.AppendUint64(b, uint64(r.LogStart))
	}
	if w.Version >= 8 {
		b = appendArrayLength(b, w.flexible(), len(r.Records))
		for i := range r.Records {
			b = binary.BigEndian.AppendUint32(b, uint32(r.Records[i].Index))
			b = appendNullableString(b, w.flexible(), r.Records[i].Message)
			if w.flexible() {
				b = append(b, 0)
			}
		}
		b = appendNullableString(b, w.flexible(), r.Message)
	}
	if !w.flexible() {
		return b
	}
	if w.Version >= 10 && r.LeaderEpoch >= 0 {
		b = append(b, 1, 0) // one tagged field: tag 0, CurrentLeader
		return appendLeader(b, r.Leader, r.LeaderEpoch)
	}
	return append(b, 0)
}

// EndTopic appends the end of a topic.
func (w ProduceResponse) EndTopic(b []byte) []byte {
	if w.flexible() {
		b = append(b, 0)
	}
	return b
}

// End appends the throttle time and the endpoints of the leaders named in the partition results, and completes the
// frame.
func (w ProduceResponse) End(b []byte, throttleMs int32, endpoints []Endpoint) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(throttleMs))
	if w.flexible() {
		if w.Version >= 10 && len(endpoints) > 0 {
			b = appendEndpoints(append(b, 1, 0), endpoints)
		} else {
			b = append(b, 0)
		}
	}
	return EndFrame(b, 0)
}

func appendLeader(b []byte, leader kafka.NodeID, epoch int32) []byte {
	b = append(b, 9) // size 9: two integers and no tagged fields
	b = binary.BigEndian.AppendUint32(b, uint32(leader))
	b = binary.BigEndian.AppendUint32(b, uint32(epoch))
	return append(b, 0)
}

func appendEndpoints(b []byte, endpoints []Endpoint) []byte {
	var body []byte
	body = appendArrayLength(body, true, len(endpoints))
	for _, e := range endpoints {
		body = appendEndpoint(body, e)
	}
	b = binary.AppendUvarint(b, uint64(len(body)))
	return append(b, body...)
}

func appendEndpoint(b []byte, e Endpoint) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(e.Node))
	b = appendString(b, true, e.Host)
	b = binary.BigEndian.AppendUint32(b, uint32(e.Port))
	return append(appendNullableString(b, true, e.Rack), 0)
}

func appendArrayLength(b []byte, compact bool, n int) []byte {
	if compact {
		return binary.AppendUvarint(b, uint64(n)+1)
	}
	return binary.BigEndian.AppendUint32(b, uint32(n))
}

func appendString(b []byte, compact bool, s string) []byte {
	if compact {
		b = binary.AppendUvarint(b, uint64(len(s))+1)
	} else {
		b = binary.BigEndian.AppendUint16(b, uint16(len(s)))
	}
	return append(b, s...)
}

// appendNullableString appends a string, or null if it is empty.
func appendNullableString(b []byte, compact bool, s string) []byte {
	if s != "" {
		return appendString(b, compact, s)
	}
	if compact {
		return append(b, 0)
	}
	return append(b, 0xff, 0xff)
}
