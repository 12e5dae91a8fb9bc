package wire

import (
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// MaxHandoverWait is how long a leader waits for its followers before it answers HandOver anyway.
const MaxHandoverWait = time.Second

// Leadership is one leader epoch of a partition. The body of HandOver is a list of those that are about to end.
type Leadership struct {
	Topic     kafka.TopicID `json:"topic"`
	Partition int32         `json:"partition"`
	Epoch     int32         `json:"epoch"`
}
