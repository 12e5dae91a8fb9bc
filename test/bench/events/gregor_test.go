package events

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/eventstore"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/bench/cputime"
)

const topic = "events"

type node struct {
	*system
	b                bench
	process          *connecttest.Process
	client           *kgo.Client
	appends, batches atomic.Int64
}

func (b bench) startGregor() *node {
	n := &node{system: &system{name: "Gregor"}, b: b, process: connecttest.StartNode(b, *gregor)}
	client, err := kgo.NewClient(kgo.SeedBrokers(n.process.Address), kgo.WithHooks(n), kgo.ProducerBatchMaxBytes(64<<10))
	b.check(err)
	b.Cleanup(client.Close)
	ctx, store := b.Context(), eventstore.New(client, topic)
	_, err = kadm.NewClient(client).CreateTopic(ctx, int32(*partitions), 1, map[string]*string{"key.index.enable": new("true"), "retention.ms": new("-1")}, topic)
	b.check(err)
	n.client = client
	n.append = func(_ int, key string, version int64, value []byte) (int64, error) {
		n.appends.Add(1)
		next, err := store.Append(ctx, key, eventstore.Version(version-1), eventstore.Event{Value: value})
		return int64(next) + 1, err
	}
	n.load = func(key string) (values [][]byte, err error) {
		events, _, err := store.Load(ctx, key)
		for _, e := range events {
			values = append(values, e.Value)
		}
		return values, err
	}
	return n
}

// OnBrokerWrite counts the store's batches, each of which has its own request.
func (n *node) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Produce.Int16() {
		n.batches.Add(1)
	}
}

// perBatch returns the mean number of events in a batch since the last call.
func (n *node) perBatch() float64 { return float64(n.appends.Swap(0)) / float64(n.batches.Swap(0)) }

// prewarm reads the node's files into the page cache, as pg_prewarm does for PostgreSQL. Some machines drop idle pages.
func (n *node) prewarm() {
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", n.process.PID()))
	n.b.check(err)
	args := strings.Split(string(line), "\x00")
	names, _ := filepath.Glob(filepath.Join(args[slices.Index(args, "--data-dir")+1], "logs", topic+"-*", "*"))
	if len(names) == 0 {
		n.b.Fatalf("found no files of the node %q", args)
	}
	for _, name := range names {
		if file, err := os.Open(name); !os.IsNotExist(err) { // a merge may have removed it
			_, unread := io.Copy(io.Discard, file)
			n.b.check(errors.Join(err, unread, file.Close()))
		}
	}
}

// awaitIdle waits for the end of background work, such as merges.
func (n *node) awaitIdle() {
	connecttest.Eventually(n.b, func() bool {
		before := cputime.Seconds(n.process.PID())
		time.Sleep(time.Second)
		return cputime.Seconds(n.process.PID())-before < 0.05
	}, "the node stays busy")
}

func (n *node) pprof(path string) ([]byte, error) {
	response, err := http.Get(strings.TrimSuffix(n.process.URL, "/connect") + "/debug/pprof/" + path)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get the profile %s: %s", path, response.Status)
	}
	return io.ReadAll(response.Body)
}

// profile saves a CPU profile of one more turn, if the flag asks for it.
func (n *node) profile(name string, turn func()) {
	if *profiles == "" {
		return
	}
	n.b.check(os.MkdirAll(*profiles, 0o755))
	var saved errgroup.Group
	saved.Go(func() error {
		data, err := n.pprof(fmt.Sprint("profile?seconds=", math.Ceil(turnLength.Seconds())))
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(*profiles, name+".pprof"), data, 0o644)
	})
	turn()
	n.b.check(saved.Wait())
}
