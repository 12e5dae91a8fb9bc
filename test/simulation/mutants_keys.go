package simulation

import (
	"time"

	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/broker/replica"
)

// indexBug changes a replica's key index.
type indexBug func(*replica.Partition, *keys.Index)

// tamper applies a bug to all key indexes, more often than a batch can be committed, until the faults end.
func (s *simulation) tamper(bug indexBug) {
	for _, h := range s.hosts {
		for n := 0; n < s.events.partitions && h.serves(); n++ {
			if p := h.process.node.Replicas.TopicNamed(eventsTopic).Partition(int32(n)); p != nil && p.Index() != nil {
				bug(p, p.Index())
			}
		}
	}
	if !s.healing {
		s.after(300*time.Microsecond, func() { s.tamper(bug) })
	}
}

func skipOnFollowers() indexBug {
	return func(p *replica.Partition, x *keys.Index) {
		if !p.State().Leading {
			x.Add(x.State(), 0, nil, x.Log.End())
		}
	}
}

func hideUncommitted() indexBug {
	hidden := map[*keys.Index]int64{}
	return func(p *replica.Partition, x *keys.Index) {
		from, hiding := hidden[x]
		switch committed := p.HighWatermark(); {
		case hiding && committed > from:
			x.Truncate(from) // the node reads them again
			delete(hidden, x)
		case x.State().Next > committed:
			x.Truncate(committed)
			hidden[x] = x.State().Next
			x.Add(x.State(), 0, nil, x.Log.End())
		}
	}
}
