package api

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// The server decides who waits for memory, but it does not know the requests. This file tells it their kinds, and handles a fetch
// that has no memory to wait in.
//
// Such a fetch returns at once with what there is. If that is too little, its client would ask again without pause. So the connection's
// next fetch waits instead, before it is decoded, which takes next to no memory.

const (
	// fetchEntrySize is the memory of a waiting fetch for each partition or acknowledgement, apart from topic names.
	fetchEntrySize = 340
	// maxFetchDelay is the longest wait between two fetches. It is the default of fetch.max.wait.ms.
	maxFetchDelay = 500 * time.Millisecond
	// activeConsumerTime is how long a consumer counts as active after it has got records.
	activeConsumerTime = time.Minute
)

// Inspect implements server.Inspector.
func (s *session) Inspect(start []byte) (server.Kind, []byte) {
	h, err := wire.ParseHeader(start)
	isProduce := len(start) >= 2 && keyOf(start) == kmsg.Produce
	switch {
	case isProduce && err == nil && wire.ProducesWithoutAcks(h.Version, h.Body):
		return server.UnacknowledgedProduce, h.ClientID
	case isProduce:
		return server.Produce, h.ClientID
	case err == nil && onlyReads(kmsg.Key(h.Key)):
		return server.Read, h.ClientID
	}
	return server.Write, h.ClientID
}

func keyOf(frame []byte) kmsg.Key { return kmsg.Key(binary.BigEndian.Uint16(frame)) }

// onlyReads reports whether an API is useless without its response. It lists those that clients poll, or that can be large.
func onlyReads(key kmsg.Key) bool {
	switch key {
	case kmsg.Fetch, kmsg.ListOffsets, kmsg.Metadata, kmsg.ApiVersions, kmsg.FindCoordinator, kmsg.OffsetFetch, kmsg.OffsetForLeaderEpoch,
		kmsg.ListGroups, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe, kmsg.DescribeShareGroupOffsets,
		kmsg.DescribeConfigs, kmsg.DescribeACLs, kmsg.DescribeLogDirs, kmsg.DescribeClientQuotas, kmsg.DescribeProducers,
		kmsg.DescribeTopicPartitions, kmsg.ListTransactions, kmsg.DescribeTransactions:
		return true
	}
	return false
}

// park replaces the worst case of decodedSize with what a fetch uses while it waits for producers. It reports false if the fetch must
// not wait. The caller has dropped the decoded request.
func (r *request) park(entries int) bool {
	slot, ok := r.slot.(server.Parker)
	if !ok || !r.isLargeFetch() {
		return true
	}
	isActive := r.session.api.Runtime.Now().Sub(time.Unix(0, r.session.lastRecords.Load())) < activeConsumerTime
	return slot.Park(int64(r.bodySize)+int64(entries)*fetchEntrySize, isActive)
}

func (r *request) isLargeFetch() bool { return r.bodySize > singleRequest }

// fetched notes the result of a large fetch. denied is the wait that park has not allowed. Any goroutine may call it.
func (s *session) fetched(hasEnough bool, denied time.Duration) {
	if now := s.api.Runtime.Now(); hasEnough {
		s.lastRecords.Store(now.UnixNano())
	} else if denied > 0 {
		s.nextFetch.Store(now.Add(min(denied, maxFetchDelay)).UnixNano())
	}
}

// fetchDelay returns how long the request with the given start has to wait to make up for a wait that was denied.
func (s *session) fetchDelay(start []byte) time.Duration {
	next := s.nextFetch.Load()
	if next == 0 || len(start) < 2 || keyOf(start) != kmsg.Fetch && keyOf(start) != kmsg.ShareFetch {
		return 0
	}
	delay := time.Duration(next - s.api.Runtime.Now().UnixNano())
	if delay <= 0 || delay > maxFetchDelay { // the clock may have jumped
		s.nextFetch.Store(0)
		return 0
	}
	return delay
}
