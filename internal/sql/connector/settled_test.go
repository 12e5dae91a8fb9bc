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
	return slices.ContainsFunc(all[0].Configs, func(c kadm.Config) bool { return c.Key == "cleanup.policy" && c.MaybeValue() == "compact" })
}

// awaitCompaction waits until a topic has lost some of the records that were written to it. It repeats the last, to end a segment.
func (s *site) awaitCompaction(topic string, written []kgo.Record) {
	written = slices.DeleteFunc(slices.Clone(written), func(r kgo.Record) bool { return r.Topic != topic })
	last := written[len(written)-1]
	harness.Retry(s, func() error {
		if left := len(s.records(topic)); left >= len(written) {
			last.Timestamp = last.Timestamp.Add(time.Second)
			s.produce(last)
			return fmt.Errorf("%s still has %d of %d records", topic, left, len(written))
		}
		return nil
	})
}
