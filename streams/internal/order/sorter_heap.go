package order

import "github.com/twmb/franz-go/pkg/kgo"

// heldRecord repeats two fields of its record, so that sorting touches no other memory.
type heldRecord struct {
	time, offset int64
	*kgo.Record
}

// byTime is a heap whose first record is the earliest. Package container/heap would allocate for each record.
type byTime []heldRecord

func (h byTime) Len() int { return len(h) }

func (h *byTime) push(r heldRecord) {
	*h = append(*h, r)
	all, i := *h, len(*h)-1
	for ; i > 0 && all[(i-1)/2].time > r.time; i = (i - 1) / 2 {
		all[i] = all[(i-1)/2]
	}
	all[i] = r
}

func (h *byTime) pop() heldRecord {
	all, n := *h, len(*h)-1
	first, last := all[0], all[n]
	i := 0
	for child := 1; child < n; i, child = child, 2*child+1 {
		if child+1 < n && all[child+1].time < all[child].time {
			child++
		}
		if all[child].time >= last.time {
			break
		}
		all[i] = all[child]
	}
	all[i] = last
	all[n], *h = heldRecord{}, all[:n]
	return first
}
