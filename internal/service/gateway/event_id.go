package gateway

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/service/follow"
)

// The ID of a server-sent event is a list of PARTITION:OFFSET. The topic id is the offset of topicIDPartition, which no
// topic has. Nodes of earlier releases ignore that entry, so a browser can resume on any node during an upgrade.
const topicIDPartition = math.MaxInt32

func formatID(at *follow.Cursor) string {
	var b []byte
	add := func(partition int32, offset int64) {
		b = strconv.AppendInt(append(b, ','), int64(partition), 10)
		b = strconv.AppendInt(append(b, ':'), offset, 10)
	}
	for _, partition := range slices.Sorted(maps.Keys(at.Next)) {
		add(partition, at.Next[partition])
	}
	add(topicIDPartition, at.ID.Short())
	return string(b[1:])
}

var errID = errors.New("invalid Last-Event-ID: use the ID of an event from this topic")

func parseID(id string) (*follow.Cursor, error) {
	at := &follow.Cursor{Next: map[int32]int64{}}
	for part := range strings.SplitSeq(id, ",") {
		partition, offset, _ := strings.Cut(part, ":")
		p, err := strconv.ParseInt(partition, 10, 32)
		n, err2 := strconv.ParseInt(offset, 10, 64)
		switch {
		case err != nil || err2 != nil || p < 0 || n < 0:
			return nil, errID
		case p == topicIDPartition:
			at.ID = follow.FromShort(n)
		default:
			at.Next[int32(p)] = n
		}
	}
	return at, nil
}
