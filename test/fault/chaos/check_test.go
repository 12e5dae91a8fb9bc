package main

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// validHistory returns a history with no violations. It has two producers, two partitions, a consumer, and a group in
// which the second member takes over all partitions from the first one.
func validHistory() *history {
	h := newHistory()
	consumer0, first, second := &consumer{Name: "consumer-0"}, &consumer{Name: "member-0", Group: groupName}, &consumer{Name: "member-1", Group: groupName}
	h.Consumers = []*consumer{consumer0, first, second}
	for partition := range int32(2) {
		for offset := range int64(10) {
			v := value{int32(offset % 2), partition, offset / 2}
			at := time.Duration(offset) * time.Second
			h.Sends = append(h.Sends, &send{Value: v, Outcome: acked, Offset: offset, Start: at, End: at})
			h.Log[partition] = append(h.Log[partition], entry{offset, v})
			one := read{Partition: partition, Offset: offset, Value: v, At: at}
			consumer0.Reads = append(consumer0.Reads, one)
			member := first
			if offset >= 6 {
				member = second
			}
			one.First, one.Assigned = offset == 0 || offset == 6, at
			member.Reads = append(member.Reads, one)
			h.Commits = append(h.Commits, &commit{Group: groupName, Member: member.Name, Partition: partition, Offset: offset + 1, Acked: true, Start: at, End: at + 1})
		}
		h.Assignments = append(h.Assignments, &assignment{Group: groupName, Member: first.Name, Partition: partition, To: 6 * time.Second},
			&assignment{Group: groupName, Member: second.Name, Partition: partition, From: 6 * time.Second})
	}
	h.Committed[groupName] = map[int32]int64{0: 10, 1: 10}

	h.Transactions = []*transaction{{0, 0, committed}, {0, 1, aborted}, {0, 2, unknown}, {0, 3, unknown}}
	h.CommittedRecords, h.Copies = map[int32][]entry{}, map[int32][]entry{}
	for partition := range int32(transactionPartitions) {
		log := []entry{{0, value{0, partition, 0}}, {4, value{0, partition, 2}}}
		h.CommittedRecords[partition], h.SeenCommitted[partition] = log, slices.Clone(log)
		h.Copies[partition] = []entry{{7, log[0].Value}, {9, log[1].Value}}
	}

	// Three jobs have the same key. The first is accepted at the second attempt, and the last is rejected.
	h.QueueEnds[0] = 3
	for _, group := range []string{orderedGroup, plainGroup} {
		for i, answer := range []kgo.AckStatus{kgo.AckRelease, kgo.AckAccept, kgo.AckAccept, kgo.AckReject} {
			at := time.Duration(1+i) * time.Second
			h.Deliveries = append(h.Deliveries, &delivery{Group: group, Job: job{0, int64(max(i-1, 0))}, Key: "k", Count: 1,
				Answer: answer, Asked: at, At: at, Confirmed: at + 1})
		}
		h.Letters = append(h.Letters, groupJob{group, job{0, 2}})
	}

	// The first reminder is delayed. The second expires after reaching only one reader, and the third is never stored.
	h.Reminders = []*reminder{{DeliverAt: 2000, Acked: true}, {ExpiresAt: 1500, Acked: true}, {}}
	for _, reader := range []string{timedConsumer, timedReread, timedGroup} {
		h.Arrivals = append(h.Arrivals, arrival{Reader: reader, Job: job{0, 3}, Opened: 1000, At: 2000})
	}
	h.Arrivals = append(h.Arrivals, arrival{Reader: timedConsumer, ID: 1, Job: job{0, 1}, Opened: 1499, At: 1600})
	return h
}

func TestValidHistoryHasNoViolations(t *testing.T) {
	h := validHistory()
	if found := check(h); len(found) != 0 {
		t.Fatal(found)
	}
	h.Sends[3].Outcome = unknown
	h.Sends = append(h.Sends, &send{Value: value{0, 0, 99}, Outcome: unknown, Offset: -1})
	if found := check(h); len(found) != 0 {
		t.Fatalf("a record with an unknown outcome may or may not be in the log, but check found %v", found)
	}
}

func TestCheckFindsPlantedViolations(t *testing.T) {
	drop := func(c *consumer, i int) { c.Reads = slices.Delete(c.Reads, i, i+1) }
	for _, test := range []struct {
		name, kind string
		plant      func(*history)
	}{
		{"an acknowledged record is missing", "lost-write", func(h *history) { h.Log[0] = h.Log[0][:9] }},
		{"a record that a consumer read is missing", "lost-write", func(h *history) {
			h.Log[0] = h.Log[0][:9]
			h.Sends[9].Outcome = unknown
		}},
		{"a record waits for minutes", "stuck-record", func(h *history) { h.Sends[9].End += 5 * time.Minute }},
		{"a job is never delivered", "lost-job", func(h *history) { h.QueueEnds[0]++ }},
		{"a rejected job has no dead letter", "lost-job", func(h *history) { h.Letters = h.Letters[1:] }},
		{"an accepted job is delivered again", "redelivered", func(h *history) { h.Deliveries[0].Answer = kgo.AckAccept }},
		{"a job is delivered too often", "delivery-count", func(h *history) { h.Deliveries[1].Count = deliveryLimit + 1 }},
		{"a job overtakes one with the same key", "key-order", func(h *history) { h.Deliveries[2].At = time.Second }},
		{"a reminder is early", "early", func(h *history) { h.Arrivals[0].At-- }},
		{"a reminder has expired", "expired", func(h *history) { h.Arrivals[3].Opened++ }},
		{"a reminder reaches no reader", "lost-reminder", func(h *history) { h.Reminders[2].Acked = true }},
		{"one reader misses a reminder", "lost-reminder", func(h *history) { h.Arrivals = h.Arrivals[1:] }},
		{"a reminder is lost before it expires", "lost-reminder", func(h *history) { h.Reminders[1].ExpiresAt = 1e14 }},
		{"an unacknowledged reminder vanishes", "lost-reminder", func(h *history) { h.Arrivals[3].ID = 2 }},
		{"a reminder is released twice", "duplicate", func(h *history) { h.Arrivals[1].Job.Offset++ }},
		{"a reminder was never sent", "phantom", func(h *history) { h.Arrivals[3].ID = 3 }},
		{"a duplicate record", "duplicate", func(h *history) { h.Log[0] = append(h.Log[0], entry{10, h.Log[0][3].Value}) }},
		{"a record that was never sent", "phantom", func(h *history) { h.Log[0] = append(h.Log[0], entry{10, value{7, 0, 7}}) }},
		{"a record in the wrong partition", "phantom", func(h *history) { h.Log[0] = append(h.Log[0], entry{10, value{0, 1, 0}}) }},
		{"two of a producer's records are swapped", "nonmonotonic-send", func(h *history) {
			log := h.Log[0]
			log[2].Value, log[4].Value = log[4].Value, log[2].Value
		}},
		{"a producer got a wrong offset", "inconsistent-offsets", func(h *history) { h.Sends[3].Offset = 4 }},
		{"a consumer read the wrong record", "inconsistent-offsets", func(h *history) { h.Consumers[0].Reads[5].Value = value{1, 0, 4} }},
		{"a consumer reads backwards", "nonmonotonic-poll", func(h *history) {
			reads := h.Consumers[0].Reads
			reads[4], reads[5] = reads[5], reads[4]
		}},
		{"a consumer reads a record twice", "nonmonotonic-poll", func(h *history) {
			h.Consumers[0].Reads = slices.Insert(h.Consumers[0].Reads, 4, h.Consumers[0].Reads[3])
		}},
		{"a consumer skips a record", "poll-skip", func(h *history) { drop(h.Consumers[0], 4) }},
		{"a consumer starts too late", "poll-skip", func(h *history) { drop(h.Consumers[0], 0) }},
		{"a member starts after the committed offset", "poll-skip", func(h *history) {
			h.Commits = slices.DeleteFunc(h.Commits, func(c *commit) bool { return c.Offset == 6 })
		}},
		{"a consumer does not read the last record", "unseen", func(h *history) { drop(h.Consumers[0], 19) }},
		{"no member reads the last record", "unseen", func(h *history) { drop(h.Consumers[2], len(h.Consumers[2].Reads)-1) }},
		{"a member starts before the committed offset", "lost-commit", func(h *history) {
			reads := h.Consumers[2].Reads
			again := h.Consumers[1].Reads[5]
			again.First, again.Assigned, reads[0].First = true, reads[0].Assigned, false
			h.Consumers[2].Reads = slices.Insert(reads, 0, again)
		}},
		{"the final committed offset is too low", "lost-commit", func(h *history) { h.Committed[groupName][1] = 8 }},
		{"two producers got the same offset", "inconsistent-offsets", func(h *history) {
			h.Log[0] = h.Log[0][:9]
			h.Sends[9].Offset = 8
		}},
		{"a member commits an offset for another member's partition", "two-owners", func(h *history) {
			h.Assignments[0].To = 9 * time.Second
			h.Commits = append(h.Commits, &commit{Group: groupName, Member: "member-0", Partition: 0, Offset: 7, Acked: true, Start: 8 * time.Second, End: 8*time.Second + 1})
		}},
		{"a member commits backwards", "commit-backwards", func(h *history) {
			h.Commits = append(h.Commits, &commit{Group: groupName, Member: "member-1", Partition: 0, Offset: 7, Acked: true, Start: 10 * time.Second, End: 10*time.Second + 1})
		}},
		{"a group reads nothing", "unseen", func(h *history) {
			h.Consumers = append(h.Consumers, &consumer{Name: "other-0", Group: "other"})
		}},
		{"a record from a committed transaction is missing", "lost-write", func(h *history) { h.CommittedRecords[1] = h.CommittedRecords[1][1:] }},
		{"a record from an aborted transaction is visible", "aborted-read", func(h *history) { h.Transactions[0].Outcome = aborted }},
		{"half of a transaction is visible", "partial-transaction", func(h *history) { h.CommittedRecords[1] = h.CommittedRecords[1][:1] }},
		{"a transaction is visible twice", "duplicate", func(h *history) { h.CommittedRecords[1][1] = entry{4, value{0, 1, 0}} }},
		{"a record without a transaction is visible", "phantom", func(h *history) { h.Transactions = h.Transactions[:2] }},
		{"a record is not copied", "not-copied-once", func(h *history) { h.Copies[1] = h.Copies[1][:1] }},
		{"a record is copied twice", "not-copied-once", func(h *history) { h.Copies[1] = append(h.Copies[1], entry{10, h.Copies[1][1].Value}) }},
		{"a consumer read an aborted record during the test", "inconsistent-read", func(h *history) {
			h.SeenCommitted[1] = slices.Insert(h.SeenCommitted[1], 1, entry{2, value{0, 1, 1}})
		}},
		{"a client got an unexpected response", "unexpected", func(h *history) { h.Unexpected = append(h.Unexpected, "a record without a value") }},
	} {
		h := validHistory()
		test.plant(h)
		if found := check(h); !slices.ContainsFunc(found, func(v violation) bool { return v.Kind == test.kind }) {
			t.Errorf("%s: found %[3]v, want %[2]s", test.name, test.kind, found)
		}
	}
}

func TestReminderWithDeadLetterIsNotLost(t *testing.T) {
	h := validHistory()
	h.Arrivals, h.Letters = h.Arrivals[:2], append(h.Letters, groupJob{timedGroup, job{0, 3}})
	if found := check(h); len(found) != 0 {
		t.Fatal(found)
	}
}

func TestDelayedCommitIsNotAViolation(t *testing.T) {
	h := validHistory()
	h.Committed[groupName][1] = 8
	h.Commits = append(h.Commits, &commit{Group: groupName, Partition: 1, Offset: 8, Start: time.Second, End: 5 * time.Second})
	if found := check(h); len(found) != 0 {
		t.Fatal(found)
	}
}

func TestMemberMayStartAtDelayedCommit(t *testing.T) {
	h := validHistory()
	// A delayed commit sets the offset back to 8, where the next member starts.
	h.Commits = append(h.Commits, &commit{Group: groupName, Member: "member-1", Partition: 1, Offset: 8, Start: time.Second, End: 11 * time.Second},
		&commit{Group: groupName, Member: "member-2", Partition: 1, Offset: 9, Acked: true, Start: 13 * time.Second, End: 13*time.Second + 1})
	h.Assignments = append(h.Assignments, &assignment{Group: groupName, Member: "member-2", Partition: 1, From: 12 * time.Second})
	h.Committed[groupName][1] = 10
	if found := check(h); len(found) != 0 {
		t.Fatal(found)
	}
}

func TestRejectedCommitByFormerOwnerIsNotAViolation(t *testing.T) {
	h := validHistory()
	h.Assignments[0].To, h.Assignments[0].Lost = 9*time.Second, true
	h.Commits = append(h.Commits, &commit{Group: groupName, Member: "member-0", Partition: 0, Offset: 7, Start: 8 * time.Second, End: 8*time.Second + 1})
	if found := check(h); len(found) != 0 {
		t.Fatal(found)
	}
}

func TestParseValue(t *testing.T) {
	want := value{3, 5, 1234567}
	if got, err := parseValue(want.bytes()); err != nil || got != want {
		t.Fatalf("got %v, %v; want %v", got, err, want)
	}
	for _, text := range []string{"", "1|2", "1|2|3|4", "1|2|3 ", "01|2|3"} {
		if got, err := parseValue([]byte(text)); err == nil {
			t.Errorf("parseValue(%q) = %v, want an error", text, got)
		}
	}
}
