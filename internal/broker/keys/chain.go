package keys

// The rows of one key form a chain in the table. A page of a long history begins somewhere in that chain, and to walk there
// from the newest row would make a whole read quadratic. A slice of positions for each key would allow a binary search, but
// costs an allocation for each key, and most keys have one row.
//
// So each row also has a link that jumps further back. The lengths of the jumps follow the skew binary numbers, as in
// Myers's random-access stack: a row needs constant time and space, and a search takes a logarithmic number of steps.

import "github.com/gregorhq/gregor/internal/protocol/kafka"

// row is an entry in the table. Its links are positions plus 1, or 0 for none.
type row struct {
	Entry
	previous, next, jump int32
	depth                int32 // the number of the key's earlier rows
}

func (x *Index) addRow(e Entry) {
	own := int32(len(x.table) + 1)
	r := row{Entry: e, previous: x.newest[e.Key], jump: own}
	if r.previous > 0 {
		previous := &x.table[r.previous-1]
		near := &x.table[previous.jump-1]
		far := &x.table[near.jump-1]
		previous.next, r.depth, r.jump = own, previous.depth+1, r.previous
		if previous.depth-near.depth == near.depth-far.depth {
			r.jump = near.jump
		}
	}
	x.table = append(x.table, r)
	x.newest[e.Key] = own
}

// around returns links to a key's last row before an offset, and to the row after that. The caller holds mu.
func (x *Index) around(key kafka.KeyHash, offset int64) (before, after int32) {
	for before = x.newest[key]; before > 0 && x.table[before-1].Offset() >= offset; x.visited++ {
		r := &x.table[before-1]
		if r.jump != before && x.table[r.jump-1].Offset() >= offset {
			before = r.jump
		} else {
			before, after = r.previous, before
		}
	}
	return before, after
}
