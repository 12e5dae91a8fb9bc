package storage

import "time"

// When rounds gather.
//
// A producer that outruns a network volume keeps all its requests in flight, with a full batch for each partition. A round
// takes about half of them, which leaves each log below journalLimit, so all records are written twice. All of the requests
// together would exceed that limit, and be written once.
//
// So while a volume's bandwidth is short, the flusher works out how many appends would lift each busy log above journalLimit.
// If that many have lately been in flight at once, a round lingers until it has them, and rounds do not overlap. The volume
// loses little by the pause, because it caps the bytes of a longer period.

const (
	// maxGather is the longest that a round lingers while it gathers.
	maxGather = 2 * time.Millisecond
	// gatherRounds is how many rounds gather after enough appends were last in flight. It outlasts those that had begun by then.
	gatherRounds = 2 * maxRounds
	// minGathered is the least number of logs for which rounds gather. With fewer, the latency of their syncs would be the limit.
	minGathered = lightLoad / journalLimit
)

// gathering decides whether rounds gather. flusher.mu guards it.
type gathering struct {
	roundsLeft int
	appends    int32 // how many a round waits for
}

func (g *gathering) active() bool { return g.roundsLeft > 0 }

// learn looks at a round that has ended, with the number of busy logs and of their appends in flight.
func (g *gathering) learn(r *round, logs int, inFlight int32) {
	g.roundsLeft = max(g.roundsLeft-1, 0)
	if !r.bandwidthIsShort || r.bytes == 0 || logs < minGathered {
		return
	}
	perLog := journalLimit*int64(r.appends)/r.bytes + 1
	needed := perLog * int64(logs)
	if perLog > 1 && needed <= int64(inFlight) {
		g.roundsLeft, g.appends = gatherRounds, int32(needed)
	}
}
