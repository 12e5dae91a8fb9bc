package connector_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// quietTime is three intervals between commits.
const quietTime = 300 * time.Millisecond

// checkIdle returns an error unless a query has no lag.
func (p progress) checkIdle() error {
	switch {
	case p.failure != "" || p.Late+p.Skipped+p.Missed > 0:
		return harness.Permanent(fmt.Errorf("the status is %+v", p))
	case !p.isAtEnd:
		return fmt.Errorf("the query is busy, with the status %+v", p)
	}
	return nil
}

// ends returns the sum of each topic's end offsets, for a query's output, repartitions and changelogs.
func (s *site) ends(query string) map[string]int64 {
	listed, err := kadm.NewClient(s.cluster.Client).ListEndOffsets(s.Context())
	s.must(err)
	ends := map[string]int64{}
	listed.Each(func(o kadm.ListedOffset) {
		if slices.Contains(strings.FieldsFunc(o.Topic, func(c rune) bool { return c == '-' || c == '.' }), query) {
			ends[o.Topic] += o.Offset
		}
	})
	return ends
}

// whileSettled calls read, and returns an error unless the query was idle and wrote nothing from before that until a while after it.
func (s *site) whileSettled(query string, read func() error) error {
	if err := s.progressOf(query).checkIdle(); err != nil {
		return err
	}
	before := s.ends(query)
	if err := read(); err != nil {
		return err
	}
	time.Sleep(quietTime)
	if err := s.progressOf(query).checkIdle(); err != nil {
		return err
	}
	if !maps.Equal(before, s.ends(query)) {
		return errors.New("the query still writes")
	}
	return nil
}

func (s *site) isCompacted(topic string) bool {
	all, err := kadm.NewClient(s.cluster.Client).DescribeTopicConfigs(s.Context(), topic)
	s.must(err)
	return slices.ContainsFunc(all[0].Configs, func(c kadm.Config) bool {
		return c.Key == "cleanup.policy" && strings.Contains(c.MaybeValue(), "compact")
	})
}

// awaitCompaction waits until a topic has lost some records from each partition. It repeats their last ones, to end their segments.
func (s *site) awaitCompaction(topic string, written []kgo.Record) {
	last, counts := map[int32]kgo.Record{}, map[int32]int{}
	for _, r := range written {
		if r.Topic == topic {
			last[r.Partition], counts[r.Partition] = r, counts[r.Partition]+1
		}
	}
	harness.Retry(s, func() (err error) {
		left := map[int32]int{}
		for _, r := range s.records(topic) {
			left[r.Partition]++
		}
		for partition, r := range last {
			if left[partition] >= counts[partition] {
				err = fmt.Errorf("%s/%d still has all its %d records", topic, partition, left[partition])
				r.Timestamp = r.Timestamp.Add(time.Second)
				s.produce(r)
				last[partition], counts[partition] = r, counts[partition]+1
			}
		}
		return err
	})
}
