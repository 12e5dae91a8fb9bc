package follow

import (
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestCursorReportsEachChangeOnce(t *testing.T) {
	type offsets = map[int32]int64
	state := func(id int64, partitions int32, start, end int64) State {
		return State{ID: FromShort(id), Partitions: partitions, Logs: map[int32]Log{0: {start, end}}}
	}
	grown := Event{Kind: Grown, Partition: WholeTopic, From: 1, To: 2}
	recreated := Event{Kind: Recreated, Partition: WholeTopic}
	for name, test := range map[string]struct {
		state State
		want  []Event
		next  offsets
	}{
		"trimmed to the position": {state(1, 1, 5, 5), nil, offsets{0: 5}},
		"no leader":               {State{ID: FromShort(1), Partitions: 1}, nil, offsets{0: 5}},
		"trimmed":                 {state(1, 1, 8, 9), []Event{{Kind: Vanished, From: 5, To: 8}}, offsets{0: 8}},
		"cut back":                {state(1, 1, 1, 3), []Event{{Kind: CutBack, From: 5, To: 1}}, offsets{0: 1}},
		"deleted":                 {State{}, []Event{{Kind: Deleted, Partition: WholeTopic}}, offsets{0: 5}},
		"recreated shorter":       {state(2, 1, 0, 2), []Event{recreated}, offsets{0: 0}},
		"recreated longer":        {state(2, 2, 0, 9), []Event{recreated}, offsets{0: 0, 1: 0}},
		"recreated and trimmed":   {state(2, 1, 3, 9), []Event{recreated, {Kind: Vanished, To: 3}}, offsets{0: 3}},
		"grown":                   {state(1, 2, 0, 5), []Event{grown}, offsets{0: 5, 1: 0}},
	} {
		c := Cursor{Next: offsets{0: 5}}
		got := slices.Concat(c.Update(state(1, 1, 0, 5)), c.Update(test.state), c.Update(test.state))
		if !slices.Equal(got, test.want) || !maps.Equal(c.Next, test.next) {
			t.Errorf("%s: got %v and %v, want %v and %v", name, got, c.Next, test.want, test.next)
		}
	}
}

func TestFetchesAreInspected(t *testing.T) {
	type partitions = []kgo.FetchPartition
	at := func(offset int64) []*kgo.Record { return []*kgo.Record{{Offset: offset}} }
	for name, test := range map[string]struct {
		id                    int64
		fetched               partitions
		want                  []Event
		next, records, errors int
	}{
		"compacted":     {1, partitions{{Records: at(8)}}, nil, 9, 1, 0},
		"another topic": {2, partitions{{Records: at(5)}}, nil, 5, 0, 0},
		"new leader":    {1, partitions{{Err: kerr.NotLeaderForPartition}}, nil, 5, 0, 0},
		"denied":        {1, partitions{{Err: kerr.TopicAuthorizationFailed}}, nil, 5, 0, 1},
		"moved by the client": {1, partitions{{LogStartOffset: 7, Records: at(8)}},
			[]Event{{Kind: Vanished, Topic: "t", From: 5, To: 7}}, 9, 1, 0},
		"truncated": {1, partitions{{Records: at(2)}, {Err: &kgo.ErrDataLoss{ConsumedTo: 5, ResetTo: 2}}},
			[]Event{{Kind: CutBack, Topic: "t", From: 5, To: 2}}, 3, 1, 0},
	} {
		one := newTopic(Cursor{Topic: "t", ID: FromShort(1), Next: map[int32]int64{0: 5}})
		f := &Follower{topics: map[string]*topic{"t": one}}
		fetches := kgo.Fetches{{Topics: []kgo.FetchTopic{{Topic: "t", TopicID: FromShort(test.id), Partitions: test.fetched}}}}
		if got := f.inspect(fetches); !slices.Equal(got, test.want) || one.Next[0] != int64(test.next) {
			t.Errorf("%s: got %v and offset %d", name, got, one.Next[0])
		}
		if fetches.NumRecords() != test.records || len(fetches.Errors()) != test.errors {
			t.Errorf("%s: got %d records and %v", name, fetches.NumRecords(), fetches.Errors())
		}
	}
}
