package streamhook

import "time"

// Operator says what a processor does beyond the public API. All times of this file that are numbers are milliseconds.
type Operator struct {
	// SetsTime means that its source leaves the event time of each record to it; see Task.SetTime.
	SetsTime bool
	// Buffers means that a Buffer holds some of its results back until the commit.
	Buffers bool
	// HasClock means that records can be too late for it, by more than Grace; see Task.Clock.
	HasClock bool
	Grace    time.Duration
	// Window is how long it holds results back beyond the Grace, until they are final. It is 0 if it does not.
	Window time.Duration
	// Parks means that it holds some records back whatever their time; see Task.Hold. No record can be too late for it.
	Parks bool
	// LoadsFirst means that the other inputs of its task wait for its sources, as with streams.WithTableFirst.
	LoadsFirst bool
}

// Describe takes the *streams.Stream of a processor, before the topology is built.
var Describe func(stream any, o Operator)

// TaskOf takes a *streams.ProcessorContext, in the processor's Init.
var TaskOf func(context any) Task

// Task is what a processor has of its task.
type Task interface {
	// SetTime gives the current record its event time.
	SetTime(ms int64)
	// StreamTime is -1 before the first record.
	StreamTime() int64
	// Buffer returns a buffer that is flushed before each commit, even if it is empty.
	Buffer(flush func() error) Buffer
	// Clock starts a clock, and returns the function that shows it a timestamp.
	Clock(c Clock) (observe func(ms int64))
	// Hold keeps the time of later operators before the earliest record that an Operator with Parks has, which may be NoResult.
	Hold(earliest func() int64)
	// AwaitTables lets the task's records also wait for rows that have yet to be written. The task calls begin when some records have
	// arrived, and then its result in each turn, until that is true.
	AwaitTables(begin func() (isComplete func() bool))
	// Admit lets the records of a task with one input wait. The task takes a record only if admits returns true, and otherwise asks again
	// in its next turn.
	Admit(admits func(partition int32, offset int64) bool)
	// OnTurn calls work before the task takes records. It should stop when isOver.
	OnTurn(work func(isOver func() bool) error)
	// Queue returns the function that sets what the task commits as its streamcommit.Queue. Only one processor may have one.
	Queue() (set func(done, queued int64))
	// Mark returns the function that sets a number which the task commits under a name.
	Mark(name string) (set func(int64))
	// Fail and Late pass one row of the current record to the application's handlers. They do not return if those stop the task.
	Fail(err error)
	Late(err error)
}

// NoResult is the time of held changes that give no result at the commit.
const NoResult = 1<<63 - 1

// Buffer has what a processor holds in memory until the next commit. It counts against streams.Config.CacheMaxBytes.
type Buffer interface {
	// Hold notes a change with the time of its result. It reports whether all buffers together are full.
	Hold(ms int64, bytes int) (isFull bool)
	// Release is called when the processor has emptied the buffer by itself.
	Release()
}

// Clock gives a processor the watermark: the time of the task minus the grace period, as far as all earlier records have arrived.
type Clock struct {
	Name string // under which the watermark is committed
	// Advance is called when the watermark has moved, and at the start.
	Advance func(watermark int64) error
	// EarliestHeld returns the lowest time that a later result can have. Only an Operator with a Window needs it.
	EarliestHeld func() int64
}
