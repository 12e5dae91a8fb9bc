package replica

// The default retention counts from the arrival of records. A new replica gets a week of them at once. If it took that for their arrival,
// it would delete nothing for a week after it has become the leader, and need twice the space. So the leader says when they arrived.

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// leastBackdatingMs keeps the followers that are in sync from paying for it.
const leastBackdatingMs = 3_600_000

// dateRecords adds their time of arrival to the records for a follower, which end before next, if that is long ago.
func dateRecords(log *storage.Log, result *wire.FetchResult, next, nowMs int64) {
	if !log.Options().RetentionFromArrival || result.Size() == 0 {
		return
	}
	if ms := log.LastArrival(next - 1); nowMs-ms > leastBackdatingMs {
		result.ArrivedMs = ms
	}
}

// backdate applies that time to the records that a follower has appended from an offset on.
func backdate(log *storage.Log, r *kmsg.FetchResponseTopicPartition, from int64) {
	r.UnknownTags.Each(func(key uint32, value []byte) {
		if key == wire.ArrivedTag && len(value) == 8 && log.End() > from {
			log.Backdate(from, int64(binary.BigEndian.Uint64(value)))
		}
	})
}
