package records

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Bench returns the command "gregor bench".
func Bench() *cobra.Command {
	c := &command.Connection{}
	group := command.Family(&cobra.Command{
		Use:   "bench",
		Short: "Measure how fast a cluster is",
		Long: `Without --topic, a benchmark creates a topic and deletes it at the end.

If the client and the broker run on the same machine, they compete for its CPUs.`,
		Example: `  gregor bench produce --size 100 --records 5000000
  gregor bench consume --records 5000000
  gregor bench latency --rate 1000 --duration 30s`,
	}, benchProduce(c), benchConsume(c), benchLatency(c))
	c.Flags(group, group.PersistentFlags())
	return group
}

// benchOptions are the flags shared by all benchmarks.
type benchOptions struct {
	topic       string
	partitions  int32
	replication int16
	size        int
	records     int64
	codec, acks string
	random      bool
}

func (b *benchOptions) flags(cmd *cobra.Command, c *command.Connection) {
	f := cmd.Flags()
	f.StringVar(&b.topic, "topic", "", "use this existing `TOPIC` and keep it")
	f.Int32Var(&b.partitions, "partitions", 6, "`NUMBER` of partitions in the new topic")
	f.Int16Var(&b.replication, "replication", -1, "`NUMBER` of replicas for the new topic (default: the broker's)")
	command.HideDefaults(f, "replication")
	f.IntVar(&b.size, "size", 100, "`BYTES` per record value")
	f.StringVarP(&b.codec, "compress", "z", "none", "`CODEC`: none, gzip, snappy, lz4 or zstd")
	f.StringVar(&b.acks, "acks", "all", "`REPLICAS` that must have a record: all, 1 or 0")
	f.BoolVar(&b.random, "random", false, "use random, incompressible values instead of text")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteTopics)
	command.CompleteValues(cmd, "compress", codecNames...)
	command.CompleteValues(cmd, "acks", "all", "1", "0")
}

// benchResult is the result of a benchmark.
type benchResult struct {
	Records   int64    `json:"records"`
	Bytes     int64    `json:"bytes"`
	Seconds   float64  `json:"seconds"`
	PerSecond float64  `json:"records_per_second"`
	MBPerS    float64  `json:"mb_per_second"` // 1 MB is 1,000,000 bytes
	Latency   *latency `json:"latency_ms"`    // nil if it was not measured
}

type latency struct {
	Mean float64 `json:"mean"`
	P50  float64 `json:"p50"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p99_9"`
	Max  float64 `json:"max"`
}

const benchFields = `

JSON fields: records, bytes, seconds, records_per_second, mb_per_second, latency_ms (mean, p50, p99, p99_9, max; or null).`

func (b *benchOptions) check() error {
	switch {
	case b.size < 0 || b.size > kit.LargestBatch:
		return command.WrongUsage("--size must be between 0 and %d (got %d)", kit.LargestBatch, b.size)
	case b.records < 1:
		return command.WrongUsage("--records must be at least 1 (got %d)", b.records)
	}
	if _, err := producerOptions(b.codec, b.acks); err != nil {
		return command.UsageError{Err: err}
	}
	return nil
}

// prepare creates a topic, or checks that the topic named by --topic exists. cleanup deletes the topic if prepare
// created it.
func (b *benchOptions) prepare(s *command.Session) (topic string, cleanup func(), err error) {
	if b.topic != "" {
		_, err := s.Admin.Topics(s.Ctx, b.topic)
		return b.topic, func() {}, err
	}
	topic = "gregor-bench-" + strconv.FormatInt(time.Now().UnixMilli(), 36)
	size := strconv.Itoa(max(defaultMaxBatch, b.size+1024))
	if _, err := s.Admin.CreateTopic(s.Ctx, admin.NewTopic{Name: topic, Partitions: b.partitions, Replication: b.replication, Configs: map[string]*string{"max.message.bytes": &size}}); err != nil {
		return "", nil, err
	}
	return topic, func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(s.Ctx), s.Flags.Timeout)
		defer cancel()
		if err := s.Admin.DeleteTopicPermanently(ctx, topic); err != nil {
			s.Notice("could not delete benchmark topic %s: %v", topic, err)
		}
	}, nil
}

// benchmarkCommand adds flags and a run function to cmd. The run function prepares a topic and calls measure to run the
// benchmark.
func benchmarkCommand(c *command.Connection, b *benchOptions, cmd *cobra.Command, measure func(s *command.Session, topic string) (*benchResult, error)) *cobra.Command {
	b.flags(cmd, c)
	cmd.Args = command.NoArguments
	c.LongCommand(cmd, func(s *command.Session, _ []string) error {
		topic, cleanup, err := b.prepare(s)
		if err != nil {
			return err
		}
		defer cleanup()
		m, err := measure(s, topic)
		if err != nil {
			return err
		}
		return s.Print(m, m.write)
	})
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := b.check(); err != nil {
			return err
		}
		return run(cmd, args)
	}
	return cmd
}

func (m *benchResult) finish(took time.Duration, latencies []time.Duration) {
	m.Seconds = took.Seconds()
	m.PerSecond = float64(m.Records) / m.Seconds
	m.MBPerS = float64(m.Bytes) / m.Seconds / 1e6
	if len(latencies) == 0 {
		return
	}
	slices.Sort(latencies)
	var sum time.Duration
	for _, l := range latencies {
		sum += l
	}
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
	at := func(share float64) float64 {
		return ms(latencies[min(len(latencies)-1, int(share*float64(len(latencies))))])
	}
	m.Latency = &latency{ms(sum / time.Duration(len(latencies))), at(0.5), at(0.99), at(0.999), ms(latencies[len(latencies)-1])}
}

func (m *benchResult) write(w *strings.Builder) error {
	fmt.Fprintf(w, "records     %s\nseconds     %.2f\nrecords/s   %s\nMB/s        %.1f\n", command.CountText(m.Records), m.Seconds, command.CountText(int64(m.PerSecond)), m.MBPerS)
	if l := m.Latency; l != nil {
		fmt.Fprintf(w, "latency ms  mean %.2f  p50 %.2f  p99 %.2f  p99.9 %.2f  max %.2f\n", l.Mean, l.P50, l.P99, l.P999, l.Max)
	}
	return nil
}

// values returns record values: text that compresses about as well as log files, or random bytes.
func (b *benchOptions) values() [][]byte {
	random := rand.New(rand.NewPCG(1, 1))
	words := strings.Fields("broker topic partition offset leader replica segment index batch record key value header group member lag commit fetch produce")
	all := make([][]byte, 64)
	for i := range all {
		v := make([]byte, 0, b.size+16)
		for len(v) < b.size {
			if b.random {
				v = append(v, byte(random.Uint32()))
			} else {
				v = append(append(v, words[random.IntN(len(words))]...), ' ')
			}
		}
		all[i] = v[:b.size:b.size]
	}
	return all
}

// clientOptions returns the client options for a benchmark's producer.
func (b *benchOptions) clientOptions(topic string) []kgo.Opt {
	options, _ := producerOptions(b.codec, b.acks) // b.check has already validated the flags
	return append(options, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(int32(max(defaultMaxBatch, b.size+1024))))
}
