package follow

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// checkInterval is how often a follower looks for new partitions, which no fetch reveals.
	checkInterval = 5 * time.Second
	// checkTimeout limits a check. The follower repeats a check that has failed.
	checkTimeout = 15 * time.Second
)

// check describes a follower's topics. It runs in its own goroutine, so that a slow broker does not hold up records.
type check struct {
	cursors map[string]Cursor // as they were when the check began, with only the offsets that were out of range
	done    context.Context
	states  map[string]State // of the topics that could be described; complete once done is canceled
	refused map[string]error
}

// scheduleCheck starts a check if one is due. It calls wake when the check ends or the next one is due, unless the
// caller has called stop.
func (f *Follower) scheduleCheck(wake context.CancelFunc) (stop func() bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.wake = wake
	if len(f.topics) == 0 {
		return func() bool { return true }
	}
	if f.check == nil {
		pause := checkInterval
		if f.suspect {
			pause = retryPause
		}
		if left := pause - time.Since(f.checked); left > 0 {
			return time.AfterFunc(left, wake).Stop
		}
		f.startCheck()
	}
	return context.AfterFunc(f.check.done, wake)
}

// startCheck starts a check. The caller holds f.mu.
func (f *Follower) startCheck() {
	done, finish := context.WithCancel(context.Background())
	c := &check{cursors: map[string]Cursor{}, done: done, states: map[string]State{}, refused: map[string]error{}}
	for name, t := range f.topics {
		cursor := t.Clone()
		maps.DeleteFunc(cursor.Next, func(partition int32, _ int64) bool { return !t.outOfRange[partition] })
		c.cursors[name] = cursor
	}
	f.check, f.suspect = c, false
	client := f.client
	go func() {
		defer finish()
		c.run(client)
	}()
}

func (c *check) run(client *kgo.Client) {
	ctx, cancel := context.WithTimeout(client.Context(), checkTimeout)
	defer cancel()
	list, err := metadata(ctx, client, slices.Collect(maps.Keys(c.cursors))...)
	if err != nil {
		return
	}
	for name, cursor := range c.cursors {
		s, err := confirmedState(ctx, client, list, cursor)
		if err == nil {
			s, err = withLogs(ctx, client, s, cursor)
		}
		if err == nil {
			c.states[name] = s
		} else if isRefusal(err) {
			c.refused[name] = err
		}
	}
}

// changes is what the client has to do after a check.
type changes struct {
	events []Event
	seeks  []Event
	added  Offsets
}

// finishCheck uses the result of a check that has ended. The fetches contain the errors of the topics that the client
// cannot begin to read, and therefore does not report itself.
func (f *Follower) finishCheck() (events []Event, refused kgo.Fetches) {
	c := f.check
	if c == nil || c.done.Err() == nil {
		return nil, nil
	}
	f.check, f.checked = nil, time.Now()
	client := f.Client()
	subscribed := client.GetConsumeTopics()
	todo := changes{added: Offsets{}}
	f.mu.Lock()
	for _, name := range slices.Sorted(maps.Keys(c.cursors)) {
		t := f.topics[name]
		if s, described := c.states[name]; described {
			t.update(c.cursors[name], s, &todo)
		}
		unstarted := t.all && len(t.Next) == 0
		if err := c.refused[name]; err == nil {
			f.suspect = f.suspect || unstarted
		} else if unstarted {
			failed := kgo.FetchTopic{Topic: name, Partitions: []kgo.FetchPartition{{Partition: WholeTopic, Err: err}}}
			refused = append(refused, kgo.Fetch{Topics: []kgo.FetchTopic{failed}})
		}
		if t.deleted && f.options.Group != "" && !slices.Contains(subscribed, name) {
			delete(f.topics, name) // a pattern can match any number of topics over time
		}
	}
	f.mu.Unlock()
	for _, e := range todo.seeks {
		f.Seek(e.Topic, e.Partition, e.To)
	}
	client.AddConsumePartitions(todo.added)
	if slices.ContainsFunc(todo.events, func(e Event) bool { return e.Kind == Grown }) {
		client.ForceMetadataRefresh() // the leader of a group then starts a rebalance
	}
	return todo.events, refused
}

// update applies the state that a check has found for the cursor "asked".
func (t *topic) update(asked Cursor, s State, todo *changes) {
	if asked.ID != t.ID && s.ID != t.ID {
		return // a fetch has brought the first id since, and the state may be older
	}
	maps.DeleteFunc(s.Logs, func(partition int32, _ Log) bool {
		return !t.outOfRange[partition] || asked.Next[partition] != t.Next[partition]
	})
	for _, e := range t.Update(s) {
		if e.Kind == Recreated {
			t.foreign, t.firstNew = true, 0
		}
		if e.Moves() {
			todo.seeks = append(todo.seeks, e)
		}
		if e.From != unknown {
			todo.events = append(todo.events, e)
		}
	}
	if !s.Exists() {
		return
	}
	if t.firstNew < 0 {
		t.firstNew = s.Partitions
	}
	t.restart = t.foreign
	if t.all && t.addPartitions() && !t.restart {
		todo.added[t.Topic] = t.offsets() // the client ignores the partitions that it already reads
	}
}

// addPartitions gives the cursor exactly the partitions of its topic. It reports whether any is new.
func (t *topic) addPartitions() (added bool) {
	if t.restart {
		maps.DeleteFunc(t.Next, func(partition int32, _ int64) bool { return partition >= t.partitions })
	}
	for partition := range t.partitions {
		if _, reads := t.Next[partition]; reads {
			continue
		}
		added = true
		t.Next[partition] = 0
		if partition < t.firstNew {
			t.Next[partition] = unknown
		}
	}
	return added
}
