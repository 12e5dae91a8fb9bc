package streamhook

import "iter"

// Origin is the last record of a key in a repartitioned table. It decides whether a record from another partition is older.
type Origin struct {
	Partition  int32
	Time       int64
	IsDeletion bool
}

// Origins is the store in which one task keeps them. The library deletes none by itself.
type Origins struct {
	// Entries returns the encoded keys from one on, or all for nil.
	Entries func(from []byte) iter.Seq2[[]byte, Origin]
	Delete  func(key []byte)
}

// OriginSweeper removes the origins of deleted keys.
type OriginSweeper struct {
	// Note is called for each record. hasMoved means that its key's last record was in another partition.
	Note func(o Origin, hasMoved bool)
	// Work is called as with Task.OnTurn.
	Work func(isOver func() bool)
}
