// Package order decides which record a task processes next, and how far its time may pass. It is a state machine: it has no
// clock, no client and no goroutine. An instance has one [Watch], and a [Task] with a [Queue] for each input.
//
// # How time crosses a repartition topic
//
// Each partition of a repartition topic interleaves the records of all upstream tasks. When these work off a backlog, one
// can be hours ahead of another. If the highest timestamp were the reader's time, the slower task's records would all be
// late. So the reader needs a watermark: a time before which no more records will come.
//
// The topic cannot carry it, because Java would not understand such a record. But each task commits its time with its
// offsets (marks.go), after its results are written. So an instance reads the group's commits, and then the ends of all
// topics. That gives a frontier: once the reader has come to the repartition topic's end as it was then, nothing can follow
// that is earlier than the slowest upstream task with a backlog.
//
// "Backlog" needs care. A busy input always has some, and its clock may be days off; it must not hold up the others for
// ever. A sweep therefore fixes the ends of the inputs, and waits only for the tasks that have not come that far. Whatever
// is written later is taken to be later. Where one repartition topic feeds another, its ends are fixed once its own
// writers are done. When all are done, the sweep is complete: everything that was there at its start has arrived, whatever
// its timestamp. Each observation begins a sweep, which is what keeps a live application's delay to one commit.
//
// The ends are high watermarks, so the records in and behind an open transaction are a backlog too. The same holds between the
// inputs of one task (transactions.go).
//
// Five things follow:
//   - Windows close and rows expire only up to the watermark. Their records need not wait, and keep their order.
//   - They also stay behind the results that upstream operators hold back (holds.go).
//   - A task's other inputs wait for it, and the records that are joined with a table are sorted (held.go).
//   - A task that gets far ahead of its readers' time pauses (lead.go).
//   - A task without records has been idle up to the start of the last complete sweep, however busy the upstream tasks are.
//
// A table that loads first is outside this order: the other inputs wait for all that it had when they were fetched (tables.go).
//
// A user's own topics are not ordered, because they can have cycles and other writers.
package order
