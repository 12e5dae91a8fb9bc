package host

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// OffsetsTable is the table in which JDBC sinks store their positions.
const OffsetsTable = "gregor_offsets"

// Notes lets a sink keep a short text with the committed offset of each partition that its task owns. A note survives crashes and
// rebalances. It ends when anything but a task of the sink changes the offset, or if the topic is no longer the same. Only Put and
// connect.Keeper.Kept may call the methods.
type Notes interface {
	// Origin returns where the record with an index in Put's batch comes from. Transformations do not change that.
	Origin(index int) Origin
	// TopicID returns the id of a topic of the batch.
	TopicID(topic string) string
	// Get returns a partition's note, or "".
	Get(connect.Partition) string
	// Set replaces a partition's note. The next commit of that partition stores it. It can have about 4,000 bytes.
	Set(p connect.Partition, note string)
	// Commit commits offsets with their notes. The sink must have written all earlier records. Put returns any error as it is.
	Commit(ctx context.Context, offsets map[connect.Partition]int64) error
}

// Origin is the place of a record in its topic.
type Origin struct {
	connect.Partition
	Offset    int64
	Timestamp time.Time
}
