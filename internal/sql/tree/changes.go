package tree

// Changes says what a later row of a relation can do to an earlier one. It matters only in a continuous query, whose planner derives
// it for each operator from those of its inputs. Joins, rejections and the output follow from it.
type Changes int

const (
	// Appends means nothing: each row is final.
	Appends Changes = iota
	// Upserts means that it replaces the row with its key, or marks that as gone. Only filters, projections and the output can follow.
	Upserts
	// Retracts means that it takes the row back. Rows then have weights: an update is the old row with -1, and the new one with +1.
	Retracts
)

// ChangesOf returns those of a node. Filters and projections have their input's, since some are added after the planning.
func ChangesOf(n Node) Changes { return Below(n).Base().Changes }

// IsFinal reports whether a node's rows never change.
func IsFinal(n Node) bool { return ChangesOf(n) == Appends }
