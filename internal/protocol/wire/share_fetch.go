package wire

import (
	"encoding/binary"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// AcquiredRecords is a range of records that a member of a share group has acquired, with their delivery count.
type AcquiredRecords struct {
	First, Last int64
	Count       int16
}

// ShareFetchResult is the result for one partition of a ShareFetch request.
type ShareFetchResult struct {
	Topic                       kafka.TopicID
	Partition                   int32
	Error, AcknowledgeError     kafka.ErrorCode
	Message, AcknowledgeMessage string
	Leader                      kafka.NodeID // the current leader if it is another node (KIP-951); otherwise -1
	LeaderEpoch                 int32
	Records                     []Range
	Acquired                    []AcquiredRecords
}

// AppendShareFetchResponse encodes a successful ShareFetch response of version 1 or 2 into an empty buffer. The results
// of a topic must be adjacent. As in a Fetch response, records are not copied: the returned splices take ownership of
// the file ranges.
func AppendShareFetchResponse(
	b []byte, correlation, throttleMs, lockTimeoutMs int32, results []ShareFetchResult, endpoints []Endpoint,
) (frame []byte, splices []Splice) {
	b = binary.BigEndian.AppendUint32(BeginFrame(b, correlation, true), uint32(throttleMs))
	b = append(b, 0, 0, 0) // no error, no message
	b = binary.BigEndian.AppendUint32(b, uint32(lockTimeoutMs))
	var topics [][]ShareFetchResult
	for from, to := 0, 1; to <= len(results); to++ {
		if to == len(results) || results[to].Topic != results[from].Topic {
			topics, from = append(topics, results[from:to]), to
		}
	}
	b = appendArrayLength(b, true, len(topics))
	for _, partitions := range topics {
		b = appendArrayLength(append(b, partitions[0].Topic[:]...), true, len(partitions))
		for i := range partitions {
			b, splices = partitions[i].appendTo(b, splices)
		}
		b = append(b, 0)
	}
	b = appendArrayLength(b, true, len(endpoints))
	for _, e := range endpoints {
		b = appendEndpoint(b, e)
	}
	extra := int64(0)
	for _, s := range splices {
		extra += int64(s.Size)
	}
	return EndFrame(append(b, 0), extra), splices
}

func (r *ShareFetchResult) appendTo(b []byte, splices []Splice) ([]byte, []Splice) {
	b = binary.BigEndian.AppendUint32(b, uint32(r.Partition))
	b = appendNullableString(binary.BigEndian.AppendUint16(b, uint16(r.Error)), true, r.Message)
	b = appendNullableString(binary.BigEndian.AppendUint16(b, uint16(r.AcknowledgeError)), true, r.AcknowledgeMessage)
	b = binary.BigEndian.AppendUint32(b, uint32(r.Leader))
	b = append(binary.BigEndian.AppendUint32(b, uint32(r.LeaderEpoch)), 0)
	size := 0
	for _, part := range r.Records {
		size += part.Size
	}
	b = binary.AppendUvarint(b, uint64(size)+1)
	for _, part := range r.Records {
		splices = append(splices, Splice{At: len(b), Range: part})
	}
	b = appendArrayLength(b, true, len(r.Acquired))
	for _, a := range r.Acquired {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(a.First)), uint64(a.Last))
		b = append(binary.BigEndian.AppendUint16(b, uint16(a.Count)), 0)
	}
	return append(b, 0), splices
}
