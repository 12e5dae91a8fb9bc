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
//
// But the disk and the producer then take turns, which is a loss if the producer is slow or far away. So rounds gather only for
// as long as they store more in a second than the saturated volume did without that.

const (
	// maxGather is the longest that a round lingers while it gathers.
	maxGather = 2 * time.Millisecond
	// gatherRounds is how many rounds gather after enough appends were last in flight. It outlasts those that had begun by then.
	gatherRounds = 2 * maxRounds
	// minGathered is the least number of logs for which rounds gather. With fewer, the latency of their syncs would be the limit.
	minGathered = lightLoad / journalLimit
	// After slowerSeconds in a row with less throughput, rounds do not gather for restSeconds. One may be the end of a load.
	slowerSeconds = 2
	restSeconds   = 30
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
	if !r.mayGather || r.bytes == 0 || logs < minGathered {
		return
	}
	perLog := journalLimit*int64(r.appends)/r.bytes + 1
	needed := perLog * int64(logs)
	if perLog > 1 && needed <= int64(inFlight) {
		g.roundsLeft, g.appends = gatherRounds, int32(needed)
	}
}

// gatherTrial compares the throughput with and without gathering. loadMeter.mu guards it.
type gatherTrial struct {
	without int64 // the bytes of the last saturated second in which no round gathered; 0 if there was none
	slower  int   // how many seconds in a row have gathered, and stored less
	rest    int   // seconds until the next attempt
}

func (t *gatherTrial) pays() bool { return t.without > 0 && t.rest == 0 }

func (t *gatherTrial) secondEnded(second *loadTally, saturated bool) {
	t.rest = max(t.rest-1, 0)
	if saturated && second.gathered == 0 {
		t.without = second.bytes
	}
	mostlyGathered := second.gathered > second.busy/2
	if !mostlyGathered || second.bytes >= t.without {
		t.slower = 0
	} else if t.slower++; t.slower == slowerSeconds {
		t.slower, t.rest = 0, restSeconds
	}
}
