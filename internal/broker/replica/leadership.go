package replica

import (
	"time"

	"github.com/gregorhq/gregor/internal/broker/isr"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// leadership is a partition's state in one leader epoch in which this node leads it. The partition's lock guards it.
type leadership struct {
	*isr.Tracker
	paces     []followerPace
	nextCheck time.Time // see proposals.checkAt
}

type followerPace struct {
	id          kafka.NodeID
	brokerEpoch int64
	pace        pace
}

// pace returns the pace of a follower's move. Each of the follower's processes starts with a new one.
func (l *leadership) pace(f Follower) *pace {
	fresh := followerPace{id: f.ID, brokerEpoch: f.Epoch}
	for i := range l.paces {
		if known := &l.paces[i]; known.id == f.ID {
			if known.brokerEpoch != f.Epoch {
				*known = fresh
			}
			return &known.pace
		}
	}
	l.paces = append(l.paces, fresh)
	return &l.paces[len(l.paces)-1].pace
}
