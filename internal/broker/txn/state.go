package txn

// state is the state of a transactional id. The numeric values are stored in the log.
type state int8

const (
	empty          state = 0 // no transaction since the last InitProducerId request
	ongoing        state = 1
	prepareCommit  state = 2 // the transaction is committed, but some markers are not written yet
	prepareAbort   state = 3
	completeCommit state = 4
	completeAbort  state = 5
)

// stateNames contains Kafka's names for the states. The last two states exist in the protocol, but never occur in
// Gregor: an expired id is removed immediately, and fencing a producer takes a single step.
var stateNames = []string{
	"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence",
}

func (s state) String() string { return stateNames[s] }

// prepared reports whether the outcome of the transaction is decided, but not yet known to all partitions.
func (s state) prepared() bool { return s == prepareCommit || s == prepareAbort }

// prepare returns prepareCommit or prepareAbort, depending on the outcome.
func prepare(commit bool) state {
	if commit {
		return prepareCommit
	}
	return prepareAbort
}

// complete returns completeCommit for prepareCommit, and completeAbort for prepareAbort.
func (s state) complete() state { return s + completeCommit - prepareCommit }
