// Package streamhook has what SQL needs of package streams, and no other program does. That package's own names stay for ever, but
// these may change with each release. Package streams sets the functions when it is loaded.
package streamhook

import "time"

// Settings extend a streams.Config. With the zero value, an application behaves like any other.
type Settings struct {
	// MayIdle reports whether a lack of records means that there are none. While it is false, idle time begins anew.
	MayIdle func() bool
	// BeforeCommit is called before the application commits offsets. Processing waits for it.
	BeforeCommit func()
	// LeastCommitInterval returns a time between commits that applies for now, if it is longer than the usual one.
	LeastCommitInterval func() time.Duration
	// Clock returns the event time that a wall clock time stands for, both in milliseconds. No operator's or store's time passes it.
	// A result whose timestamp is too far ahead for its topic gets that of the wall clock.
	Clock func(now int64) int64
	// MatchesHeld lets a late record of a stream-stream join meet the partners that the join still holds.
	MatchesHeld bool
	// KeepsPositions means that the application never starts over by itself, with or without stores, if its group loses its offsets.
	KeepsPositions bool
	// FirstOffset returns where an input without a commit starts. If its log starts later, that is a gap.
	FirstOffset func(topic string, id [16]byte, partition int32) (offset int64, isKnown bool)
	// MayWrite is called when a transactional producer has its epoch, and before it writes. An error ends the application.
	MayWrite func() error
	// ReadsUntil returns the offset before which the application stops in a partition. It never decreases. The rest is a backlog.
	ReadsUntil func(topic string, partition int32) int64
	// LeastTime returns the time that the operator with a store or a Clock.Name must reach without a record, or -1. With this function,
	// no record waits for that backlog, time passes in no other way behind repartition topics, and each Clock commits FinishedName.
	LeastTime func(operator string) int64
	// SweepOrigins is called by each task of a table with streams.WithRepartition.
	SweepOrigins func(Origins) OriginSweeper
	// Stores comes from NewStorePool, and takes the place of streams.Config.DiskStoreMemory. The record caches count against it too.
	Stores StorePool
}

// A StorePool is the memory for the on-disk stores of several applications.
type StorePool interface {
	// Resize sets the size, up to the first one. It does not include the least that each open database needs.
	Resize(bytes int64)
}

// NewStorePool returns a pool that takes memory only as its stores use it.
var NewStorePool func(bytes int64) StorePool

// FinishedName returns the name under which a task commits the watermark up to which a Clock's operator has written all results.
func FinishedName(clock string) string { return clock + "/finished" }

// Configure puts settings into a *streams.Config.
var Configure func(config any, s Settings)
