package admin

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

// Tally is a range of offsets whose records Count counts. Either offset may be diagnose.Unknown.
type Tally struct {
	Range
	TopicID string
	Leader  int32 // negative for none
	// Fetch lets Count fetch the records if the leader cannot count them and the range is short. Callers set it for lag,
	// where the difference between 0 and 1 matters.
	Fetch   bool
	Records diagnose.Amount // the result

	answer int64 // one of the wire.Count constants, or noAnswer
}

const noAnswer = -1

const (
	// A range of at most fewOffsets may well consist of nothing but transaction markers.
	fewOffsets = 64
	// Count sends a leader at most fetchRounds Fetch requests, each for at most fetchBytes.
	fetchRounds, fetchBytes = 4, 1 << 20
)

// Count finds the number of records in each range. Gregor's nodes count them, in one request for thousands of ranges.
// With other brokers, and after an error, the result is an upper bound.
func (c *Client) Count(ctx context.Context, all []*Tally) {
	byLeader := map[int32][]*Tally{}
	for _, t := range all {
		if t.Records, t.answer = diagnose.Between(t.From, t.To), noAnswer; t.Records.N > 0 && t.Leader >= 0 {
			byLeader[t.Leader] = append(byLeader[t.Leader], t)
		}
	}
	var running sync.WaitGroup
	for leader, own := range byLeader { // any order
		running.Go(func() {
			broker := c.kafka.Broker(int(leader))
			sortByPartition(own, func(t *Tally) TopicPartition { return t.TopicPartition })
			for chunk := range slices.Chunk(own, wire.MaxCounts) {
				if !askCounts(ctx, broker, chunk) {
					return
				}
			}
			c.fetchCounts(ctx, own)
		})
	}
	running.Wait()
}

// askCounts asks a leader to count ranges, which are sorted by partition. It reports whether the leader has responded.
func askCounts(ctx context.Context, leader *kgo.Broker, all []*Tally) bool {
	const earliest = -2 // the cheapest offset to list
	request, asked := kmsg.NewPtrListOffsetsRequest(), map[TopicPartition][]*Tally{}
	for len(all) > 0 {
		p := all[0].TopicPartition
		var pairs [][2]int64
		for _, t := range all {
			if t.TopicPartition != p {
				break
			}
			pairs = append(pairs, [2]int64{t.From, t.To})
		}
		asked[p], all = all[:len(pairs)], all[len(pairs):]
		if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != p.Topic {
			request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic})
		}
		topic, one := &request.Topics[len(request.Topics)-1], kmsg.NewListOffsetsRequestTopicPartition()
		one.Partition, one.Timestamp = p.Partition, earliest
		wire.SetCounts(&one.UnknownTags, pairs)
		topic.Partitions = append(topic.Partitions, one)
	}
	response, err := request.RequestWith(ctx, leader)
	if err != nil {
		return false
	}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			own := asked[TopicPartition{Topic: topic.Topic, Partition: p.Partition}]
			for i, pair := range wire.Counts(&p.UnknownTags, len(own)) {
				own[i].Records = diagnose.Amount{N: pair[0], UpTo: pair[1] != wire.CountExact && pair[0] > 0}
				own[i].answer = pair[1]
			}
		}
	}
	return true
}

// fetching is a range that is counted by fetching it.
type fetching struct {
	same        []*Tally // all ask for this range
	next, found int64    // there are found records before the offset next
}

// fetchCounts counts by fetching: short ranges that the leader has not counted, and those with delayed records, of which
// only a fetch shows whether consumers get them. The ranges have the same leader.
func (c *Client) fetchCounts(ctx context.Context, all []*Tally) {
	var open []*fetching
	byRange := map[Range]*fetching{}
	for _, t := range all {
		if t.Fetch && t.Records.UpTo && (t.answer == wire.CountTimed || t.answer == noAnswer && t.To-t.From <= fewOffsets) {
			if byRange[t.Range] == nil {
				byRange[t.Range] = &fetching{next: t.From}
				open = append(open, byRange[t.Range])
			}
			byRange[t.Range].same = append(byRange[t.Range].same, t)
		}
	}
	// Markers are small, so the shortest ranges come first.
	slices.SortStableFunc(open, func(a, b *fetching) int { return cmp.Compare(a.same[0].To-a.next, b.same[0].To-b.next) })
	for round := 0; round < fetchRounds && len(open) > 0 && c.fetchOnce(ctx, open); round++ {
		open = slices.DeleteFunc(open, func(f *fetching) bool {
			rest := diagnose.Between(f.next, f.same[0].To)
			for _, t := range f.same {
				if n := f.found + rest.N; n <= t.Records.N {
					t.Records = diagnose.Amount{N: n, UpTo: rest.UpTo}
				}
			}
			return rest.N == 0 || f.found > fewOffsets
		})
	}
}

// fetchOnce advances one range of each partition, and reports whether any has advanced.
func (c *Client) fetchOnce(ctx context.Context, open []*fetching) (advanced bool) {
	var wants []direct.Want
	var asked []*fetching
	taken := map[TopicPartition]bool{}
	for _, f := range open {
		t := f.same[0]
		if taken[t.TopicPartition] {
			continue
		}
		taken[t.TopicPartition] = true
		id, _ := kafka.ParseTopicID(t.TopicID) // brokers without ids use the name
		partition := direct.Partition{Topic: t.Topic, TopicID: id, Number: t.Partition, Leader: t.Leader}
		wants = append(wants, direct.Want{Partition: partition, Offset: f.next, MaxBytes: fetchBytes / 4})
		asked = append(asked, f)
	}
	answers, err := direct.FetchCommitted(ctx, c.kafka, wants, fetchBytes)
	if err != nil {
		return false
	}
	for i, fetched := range answers { // any order
		f := asked[i]
		records, next, err := fetched.Records()
		if err != nil || next <= f.next {
			continue
		}
		for _, r := range records {
			if r.Offset < f.same[0].To {
				f.found++
			}
		}
		f.next, advanced = next, true
	}
	return advanced
}

// CountRanges is like Count, but finds the leaders itself, and returns the results.
func (c *Client) CountRanges(ctx context.Context, ranges []Range, fetch bool) []diagnose.Amount {
	partitions, tallies := make([]TopicPartition, len(ranges)), make([]*Tally, len(ranges))
	for i, r := range ranges {
		partitions[i], tallies[i] = r.TopicPartition, &Tally{Range: r, Leader: -1, Fetch: fetch}
	}
	if slices.ContainsFunc(ranges, func(r Range) bool { return r.From < r.To }) {
		topics, _ := c.admin.ListTopicsWithInternal(ctx, topicsOf(partitions)...) // without it, the results are upper bounds
		for _, t := range tallies {
			if p, ok := topics[t.Topic].Partitions[t.Partition]; ok {
				t.Leader, t.TopicID = p.Leader, kafka.TopicID(topics[t.Topic].ID).String()
			}
		}
	}
	c.Count(ctx, tallies)
	amounts := make([]diagnose.Amount, len(ranges))
	for i, t := range tallies {
		amounts[i] = t.Records
	}
	return amounts
}
