// Package demo contains the code that the examples share: flags, an embedded broker, topics, and typed helpers for
// producing and consuming.
package demo

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// A Topic is a topic that an example needs.
type Topic struct {
	Name       string
	Partitions int32
	Compacted  bool
	Configs    map[string]string
}

// A Demo runs an example on a cluster.
type Demo struct {
	Brokers []string
	Out     io.Writer
	Rand    *rand.Rand // source of randomness for the generated data
	Rate    int        // records per second; 0 means no limit
	client  *kgo.Client
}

// Main runs an example as a program. It parses the flags, starts a broker unless -brokers is set, creates the topics,
// and runs the example until the time is up or the program is interrupted.
func Main(about string, topics []Topic, example func(ctx context.Context, s *Demo) error) {
	brokers := flag.String("brokers", "", "Kafka brokers as HOST:PORT,… (default: start an embedded broker)")
	length := flag.Duration("for", 20*time.Second, "how long to run; 0 means until interrupted")
	rate := flag.Int("rate", 200, "records per second; 0 means no limit")
	seed := flag.Uint64("seed", 0, "seed for the generated data; 0 picks a random seed")
	flag.Usage = func() {
		fmt.Fprintf(flag.CommandLine.Output(), "%s\n\nFlags:\n", about)
		flag.PrintDefaults()
	}
	flag.Parse()
	if *seed == 0 {
		*seed = rand.Uint64()
	}
	if err := run(*brokers, *length, *rate, *seed, topics, example); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(brokers string, length time.Duration, rate int, seed uint64, topics []Topic, example func(context.Context, *Demo) error) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if brokers == "" {
		address, end, err := startBroker()
		if err != nil {
			return err
		}
		defer end()
		brokers = address
		fmt.Printf("The example's broker is listening on %s.\n", brokers)
	}
	s, err := New(ctx, strings.Split(brokers, ","), seed, topics)
	if err != nil {
		return err
	}
	defer s.Close()
	s.Rate, s.Out = rate, os.Stdout
	if length > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, length)
		defer cancel()
	}
	err = example(ctx, s)
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		err = nil // the time is up, or the program was interrupted
	}
	return err
}

// startBroker starts a broker in this process, with its data in memory.
func startBroker() (address string, end func(), err error) {
	d, err := host.Start(context.Background(), host.Config{
		Static: config.Static{"listeners": "PLAINTEXT://127.0.0.1:0", "group.initial.rebalance.delay.ms": "0",
			"group.streams.initial.rebalance.delay.ms": "0"},
		FS: vfs.NewMemory(), Dir: "/example", Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return "", nil, err
	}
	return d.Addresses()[0].String(), func() { _ = d.Close() }, nil
}

// New connects to a cluster and creates missing topics.
func New(ctx context.Context, brokers []string, seed uint64, topics []Topic) (*Demo, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ProducerLinger(5*time.Millisecond))
	if err != nil {
		return nil, err
	}
	admin := kadm.NewClient(client)
	for _, t := range topics {
		configs := map[string]*string{}
		for key, value := range t.Configs { // any order
			configs[key] = &value
		}
		if t.Compacted {
			configs["cleanup.policy"] = kadm.StringPtr("compact")
		}
		r, err := admin.CreateTopic(ctx, t.Partitions, -1, configs, t.Name)
		if err == nil {
			err = r.Err
		}
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			client.Close()
			return nil, fmt.Errorf("create topic %s on %s: %w", t.Name, strings.Join(brokers, ","), err)
		}
	}
	return &Demo{Brokers: brokers, Out: io.Discard, Rand: rand.New(rand.NewPCG(seed, seed)), client: client}, nil
}

// Close closes the connections to the cluster.
func (s *Demo) Close() { s.client.Close() }

// Printf writes a line to s.Out.
func (s *Demo) Printf(format string, args ...any) { fmt.Fprintf(s.Out, format+"\n", args...) }

// Repeat calls f at the configured rate until ctx is done. Then it waits until all records are acknowledged. If f
// fails, Repeat returns the error immediately.
func (s *Demo) Repeat(ctx context.Context, f func(n int) error) error {
	began := time.Now()
	for n := 0; ctx.Err() == nil; n++ {
		if err := f(n); err != nil {
			return err
		}
		if s.Rate == 0 {
			continue
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Until(began.Add(time.Duration(n+1) * time.Second / time.Duration(s.Rate)))):
		}
	}
	return s.Flush(context.WithoutCancel(ctx))
}

// Flush waits up to 10 seconds for all records to be acknowledged.
func (s *Demo) Flush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return s.client.Flush(ctx)
}

// Produce encodes a record with the topic's serdes and sends it in the background. If sending fails, Produce prints the
// error.
func Produce[K, V any](s *Demo, topic streams.Topic[K, V], key K, value V, at time.Time) error {
	r := &kgo.Record{Topic: topic.Name(), Timestamp: at}
	var err error
	if r.Key, err = serde.ForTopic(topic.KeySerde(), topic.Name(), true).Encode(nil, key); err != nil {
		return err
	}
	if r.Value, err = serde.ForTopic(topic.ValueSerde(), topic.Name(), false).Encode(nil, value); err != nil {
		return err
	}
	s.client.Produce(context.Background(), r, func(_ *kgo.Record, err error) {
		if err != nil {
			s.Printf("cannot send a record to %s: %v", topic.Name(), err)
		}
	})
	return nil
}

// Consume calls visit for each committed record in a topic, from the beginning, until visit returns false or ctx is done.
func Consume[K, V any](ctx context.Context, s *Demo, topic streams.Topic[K, V], visit func(key K, value V, at time.Time) (more bool)) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers...), kgo.ConsumeTopics(topic.Name()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		for it := fetches.RecordIter(); !it.Done(); {
			r := it.Next()
			key, err := topic.KeySerde().Decode(r.Key)
			if err != nil {
				return fmt.Errorf("decode key of %s-%d at offset %d: %w", r.Topic, r.Partition, r.Offset, err)
			}
			value, err := topic.ValueSerde().Decode(r.Value)
			if err != nil {
				return fmt.Errorf("decode value of %s-%d at offset %d: %w", r.Topic, r.Partition, r.Offset, err)
			}
			if !visit(key, value, r.Timestamp) {
				return nil
			}
		}
	}
}

// RunAll runs functions concurrently and waits until all of them have returned. If one of them fails, RunAll cancels
// the context passed to the rest and returns the error.
func (s *Demo) RunAll(ctx context.Context, all ...func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan error, len(all))
	for _, f := range all {
		go func() { results <- f(ctx) }()
	}
	var failure error
	for range all {
		if err := <-results; err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
			failure = errors.Join(failure, err)
			cancel()
		}
	}
	return failure
}
