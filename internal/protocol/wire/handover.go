package wire

import (
	"math"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// MaxHandoverWait is how long a leader waits for its followers before it answers HandOver anyway.
const MaxHandoverWait = time.Second

// HandoverLifetime is the least time for which a leader expects the election. The controller must decide within it.
const HandoverLifetime = MaxHandoverWait + 2*time.Second

// AllEpochs is the Epoch with which a stopping node hands over. Such a handover never ends.
const AllEpochs = math.MaxInt32

// Leadership is one leader epoch of a partition. The body of HandOver is a list of those that are about to end.
type Leadership struct {
	Topic     kafka.TopicID `json:"topic"`
	Partition int32         `json:"partition"`
	Epoch     int32         `json:"epoch"`
}
