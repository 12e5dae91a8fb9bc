package trim

import (
	"encoding/binary"
	"math"
)

// A user, or a retention that the app may not turn off, can delete records that a store needs. A start above zero does not show
// that, because it is what every trimmed changelog has. So each commit carries the changelog's floor, and a witness: the hash of a
// key that is in the store, and whose last record is soon after the floor. If the changelog starts beyond the floor, and no longer
// has that key, a live row is gone. A deletion that spares the witness goes unnoticed.
//
// Java copies these entries into its own commits, for which they are no longer true. So they are sealed with the stream time.

// Proof has two entries among the task's times. Both are nil if they are not committed.
type Proof struct{ Floor, Witness *int64 }

func sealOf(floor, streamTime int64) int64 {
	sealed := binary.AppendVarint(binary.AppendVarint(nil, floor), streamTime)
	return HashOfKey(sealed) & math.MaxInt32
}

// Set puts a proof into the next commit.
func (p Proof) Set(floor, witness, streamTime int64) {
	switch {
	case p.Floor == nil:
	case witness == NoWitness:
		*p.Floor, *p.Witness = floor, NoWitness
	default:
		*p.Floor, *p.Witness = floor, sealOf(floor, streamTime)<<32|witness
	}
}

// Get returns the committed proof. ok is false without a witness, or if the seal does not fit.
func (p Proof) Get(streamTime int64) (floor, witness int64, ok bool) {
	ok = *p.Witness != NoWitness && *p.Witness>>32 == sealOf(*p.Floor, streamTime)
	return *p.Floor, *p.Witness & math.MaxUint32, ok
}
