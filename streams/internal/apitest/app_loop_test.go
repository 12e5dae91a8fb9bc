package streams_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/streams"
)

// slowCommits makes each transaction's end last for a whole commit interval. A busy machine cannot make a commit early.
type slowCommits struct {
	interval     time.Duration
	next         atomic.Pointer[time.Time]
	count, early atomic.Int64
}

func (s *slowCommits) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key != kmsg.EndTxn.Int16() {
		return
	}
	if next := s.next.Load(); next != nil && time.Now().Before(*next) {
		s.early.Add(1)
	}
	time.Sleep(s.interval)
	s.next.Store(new(time.Now().Add(s.interval)))
	s.count.Add(1)
}

func TestSlowCommitDoesNotUseUpTheNextInterval(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	c.sendKeys(strings.Repeat("a", 2000))
	commits := &slowCommits{interval: 300 * time.Millisecond}
	config := streams.Config{CommitInterval: commits.interval, ClientOptions: []kgo.Opt{kgo.WithHooks(commits)}}
	c.run(config, func(b *streams.Builder) {
		stream(b, "in").Peek(func(_, _ string) { time.Sleep(5 * time.Millisecond) }).To(topicOf("out"))
	})
	waitUntil(t, "the app has committed four times", func() bool { return commits.count.Load() >= 4 })
	if early := commits.early.Load(); early > 0 {
		t.Errorf("%d commits came before their interval was over", early)
	}
}

// fetchWaits counts the fetches that a broker has held for about a second. A busy machine cannot make it answer early.
type fetchWaits struct{ long atomic.Int64 }

func (f *fetchWaits) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key == kmsg.Fetch.Int16() && e.DurationE2E() >= 900*time.Millisecond {
		f.long.Add(1)
	}
}

func TestQuietAppRestsAndWakes(t *testing.T) {
	t.Parallel()
	c, fetches := startInOut(t), new(fetchWaits)
	c.run(streams.Config{ClientOptions: []kgo.Opt{kgo.WithHooks(fetches)}}, func(b *streams.Builder) { stream(b, "in").To(topicOf("out")) })
	waitUntil(t, "the app's fetches wait long", func() bool { return fetches.long.Load() >= 2 })
	c.sendKeys("ab")
	c.wantOffset(2)
}
