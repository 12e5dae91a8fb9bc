package storage

// A link copies batches with the producer ids of another cluster, and this cluster gives out the same ids. A log must therefore
// forget its producers where the copy ends, or it takes a new producer's first batch for a retry. A marker would use up an offset,
// and the metadata is not at hand when a log recovers. But each batch has a leader epoch.
//
// One fixed epoch cannot mark that place, because a copy may begin above it: the epochs of a name keep rising once a topic of that
// name has been restored from the trash. So the epochs are divided into eras. A promotion moves a partition to the next era, and a
// log forgets its producers when it gets there.
//
//	era  first epoch
//	0    0
//	1    OwnEpoch; it includes RestoredEpoch
//	2    RestoredEpoch + eraEpochs, and so on

import (
	"maps"
	"math"
)

const (
	// OwnEpoch is the lowest leader epoch of a partition that was copied from another cluster and then opened.
	OwnEpoch = 1 << 30
	// eraEpochs is enough for a million elections, or 15 recoveries of the metadata. A partition that has more forgets its
	// producers once without need.
	eraEpochs = 1 << 20
	// MaxFirstEpoch is the highest leader epoch at which a topic may start. It leaves room for a promotion and for elections.
	MaxFirstEpoch = math.MaxInt32 - 32*eraEpochs
)

func eraOf(epoch int32) int32 {
	if epoch < OwnEpoch {
		return 0
	}
	return 1 + max(epoch-RestoredEpoch, 0)/eraEpochs
}

// PromotedEpoch returns the leader epoch at which a linked partition opens, given its current one.
func PromotedEpoch(epoch int32) int32 {
	if epoch < RestoredEpoch {
		return (epoch + 1) | OwnEpoch
	}
	return RestoredEpoch + eraOf(epoch)*eraEpochs
}

// beginsEra reports whether a leader epoch belongs to a later era than the table's producers.
func (p *ProducerTable) beginsEra(epoch int32) bool { return eraOf(epoch) > p.era }

// enter notes the leader epoch of the next batch. No transaction is open at a promotion, but one may be when an era runs out.
func (p *ProducerTable) enter(epoch int32) {
	if !p.beginsEra(epoch) {
		return
	}
	isRestored := p.era == 0 && epoch >= RestoredEpoch // its producers are all foreign, and restoredCopy needs them
	if !isRestored {
		maps.DeleteFunc(p.byID, func(_ int64, s *producerState) bool { return s.txnFirstOffset < 0 })
	}
	p.era = eraOf(epoch)
}
