package main

import "github.com/twmb/franz-go/pkg/kgo"

const (
	committed outcome = "committed"
	aborted   outcome = "aborted"
)

// transaction is a transaction that writes one record to each partition of transactionTopic. N increases with each of a
// writer's transactions, but may skip numbers.
type transaction struct {
	Writer  int32   `json:"writer"`
	N       int64   `json:"n"`
	Outcome outcome `json:"outcome"`
}

// addCommitted adds a committed record to the entries of its partition in log. The caller holds the history's lock.
func (h *history) addCommitted(log map[int32][]entry, r *kgo.Record) {
	v, err := parseValue(r.Value)
	if err != nil {
		h.Unexpected = append(h.Unexpected, r.Topic+": "+err.Error())
		return
	}
	log[r.Partition] = append(log[r.Partition], entry{r.Offset, v})
}

// checkTransactions checks that consumers see every record from a committed transaction and none from an aborted one,
// and that each committed record was copied exactly once.
func (c *checker) checkTransactions() {
	visible := map[value]int{}
	for _, log := range c.CommittedRecords {
		for _, e := range log {
			visible[e.Value]++
		}
	}
	for _, t := range c.Transactions {
		seen := 0
		for partition := range int32(transactionPartitions) {
			v := value{t.Writer, partition, t.N}
			if visible[v] > 1 {
				c.report("duplicate", "transaction %d of writer %d is visible %d times in partition %d", t.N, t.Writer, visible[v], partition)
			}
			seen += min(visible[v], 1)
			delete(visible, v)
		}
		switch {
		case seen > 0 && t.Outcome == aborted:
			c.report("aborted-read", "transaction %d of writer %d was aborted, but %d of its records are visible", t.N, t.Writer, seen)
		case seen < transactionPartitions && t.Outcome == committed:
			c.report("lost-write", "transaction %d of writer %d was committed, but only %d of its records are visible", t.N, t.Writer, seen)
		case seen > 0 && seen < transactionPartitions:
			c.report("partial-transaction", "only %d records of transaction %d of writer %d are visible", seen, t.N, t.Writer)
		}
	}
	for v := range visible {
		c.report("phantom", "%v is in %s, but was never sent", v, transactionTopic)
	}
	for _, partition := range sortedKeys(c.CommittedRecords) {
		log := c.CommittedRecords[partition]
		c.checkCopy("not-copied-once", "the copy", partition, log, c.Copies[partition], false)
		c.checkCopy("inconsistent-read", "the live consumer", partition, log, c.SeenCommitted[partition], true)
	}
}

// checkCopy checks that a copy of a log has the same records in the same order and, if sameOffsets is set, at the same
// offsets. It reports only the first difference.
func (c *checker) checkCopy(kind, name string, partition int32, log, copied []entry, sameOffsets bool) {
	for i := range max(len(log), len(copied)) {
		switch {
		case i >= len(copied):
			c.report(kind, "%s ends before %v at offset %d of partition %d", name, log[i].Value, log[i].Offset, partition)
		case i >= len(log):
			c.report(kind, "%s has %v after the last record of partition %d", name, copied[i].Value, partition)
		case log[i].Value != copied[i].Value || sameOffsets && log[i].Offset != copied[i].Offset:
			c.report(kind, "record %d of partition %d is %v at offset %d, but %s has %v at offset %d",
				i, partition, log[i].Value, log[i].Offset, name, copied[i].Value, copied[i].Offset)
		default:
			continue
		}
		return
	}
}
