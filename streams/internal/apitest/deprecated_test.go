//lint:file-ignore SA1019 this file tests the deprecated names

package streams_test

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/streamstest"
)

var (
	oldIn  = streams.NewTopic("in", serde.String, serde.String)
	oldOut = streams.NewTopic("out", serde.String, serde.String)
)

func buildOld(t *testing.T, build func(b *streams.Builder)) *streams.Topology {
	t.Helper()
	b := streams.NewBuilder()
	build(b)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return topology
}

func TestDeprecatedConfigAndMetricsOnABroker(t *testing.T) {
	c := startCluster(t, map[string]int32{"in": 1, "out": 1})
	topology := buildOld(t, func(b *streams.Builder) {
		streams.TableFrom(b, oldIn, streams.KV("rows", serde.String, serde.String).OnDisk()).ToStream().To(oldOut)
	})
	var dialed, restored atomic.Bool
	dir := t.TempDir()
	app, err := streams.New(topology, streams.Config{AppID: "old", Brokers: []string{c.addr}, StateDir: dir, CacheBytes: 1234,
		OnRestored: func(streams.TaskID, int, time.Duration) { restored.Store(true) },
		Client: []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
			dialed.Store(true)
			return new(net.Dialer).DialContext(ctx, network, host)
		})}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	running := &instance{t: t, app: app, stop: stop, done: make(chan error, 1)}
	go func() { running.done <- app.Run(ctx) }()
	defer running.close()
	c.sendNow("in", "k", "v")
	c.waitForTable("out", map[string]string{"k": "v"})

	if !dialed.Load() || !restored.Load() {
		t.Errorf("Client took effect: %t; OnRestored was called: %t", dialed.Load(), restored.Load())
	}
	if files, _ := filepath.Glob(filepath.Join(dir, "old", "0_0", "*")); len(files) == 0 {
		t.Error("OnDisk has written no files")
	}
	m := app.Metrics()
	if m.Application != "old" || m.CacheMax != 1234 || m.Polled != 1 || len(m.Tasks) != 1 {
		t.Fatalf("got metrics %+v", m)
	}
	if task := m.Tasks[0]; task.Logged != 1 || task.Nodes[0].Node == "" {
		t.Errorf("got task metrics %+v", task)
	}
}

func TestDeprecatedErrorPolicy(t *testing.T) {
	failing := serde.Of(func([]byte, string) ([]byte, error) { return nil, errors.New("no") }, serde.String.Decode)
	topology := buildOld(t, func(b *streams.Builder) { streams.From(b, oldIn).To(streams.NewTopic("out", serde.String, failing)) })
	policy := streams.ErrorPolicy{OnProduce: streams.DeadLetterAlways, DeadLetters: "dead"}
	d := streamstest.New(t, topology, streams.TaskConfig{Errors: policy})
	streamstest.In(d, oldIn).Send("k", "v", time.UnixMilli(1))
	if dead := d.Sent("dead"); len(dead) != 1 || string(dead[0].Value) != "v" {
		t.Errorf("got dead letters %v", dead)
	}
}

func TestDeprecatedBuffers(t *testing.T) {
	for _, c := range []struct {
		buffer streams.Buffer
		want   []string
	}{
		{streams.Unbounded(), nil},
		{streams.MaxRecords(0), []string{"a=1", "b=1", "c=1"}},
		{streams.MaxBytes(0), []string{"a=1", "b=1", "c=1"}},
		{streams.MaxRecords(2).And(streams.Unbounded()), []string{"a=1"}},
		{streams.MaxRecords(2).And(streams.MaxRecords(1)).And(streams.MaxBytes(1000)), []string{"a=1", "b=1"}},
	} {
		early := c.buffer.And(streams.Buffer{EmitEarlyWhenFull: true})
		d := streamstest.New(t, buildOld(t, func(b *streams.Builder) {
			streams.TableFrom(b, oldIn).Suppress(streams.UntilTimeLimit(time.Hour, early)).ToStream().To(oldOut)
		}), streams.TaskConfig{})
		for i, key := range []string{"a", "b", "c"} {
			streamstest.In(d, oldIn).Send(key, "1", time.UnixMilli(int64(i)))
		}
		streamstest.Out(d, oldOut).Want(c.want...)
	}
}

func TestDeprecatedTaskContinuesWhereAnotherStopped(t *testing.T) {
	rows := streams.KV("rows", serde.String, serde.String).OnDisk()
	topology := buildOld(t, func(b *streams.Builder) { streams.TableFrom(b, oldIn, rows) })
	output := streamstest.New(t, buildOld(t, func(b *streams.Builder) { streams.From(b, oldOut).To(oldIn) }), streams.TaskConfig{})
	config := streams.TaskConfig{AppID: "old", Partition: 3, StateDir: t.TempDir()}
	first, err := topology.NewTask(config, output)
	if err != nil {
		t.Fatal(err)
	}
	err = first.Process(streams.Message{Topic: "in", Key: []byte("k"), Value: []byte("v"), Timestamp: 70})
	progress := first.Progress("in")
	if err := errors.Join(err, first.Flush(), first.Save(map[string]int64{"old-rows-changelog": 1}), first.Close()); err != nil {
		t.Fatal(err)
	}
	if logged := output.Logged(); len(logged) != 1 || logged[0].Topic != "old-rows-changelog" {
		t.Errorf("got changelog records %v", logged)
	}

	second := streamstest.New(t, topology, config)
	second.Resume("in", progress)
	offset, _ := second.Saved("old-rows-changelog")
	if value, at, _ := rows.Open(second).GetTimed("k"); value != "v" || at.UnixMilli() != 70 || offset != 1 ||
		second.StreamTime() != 70 || second.ID().Partition != 3 {
		t.Errorf("task %s has value %q of %v, offset %d and stream time %d", second.ID(), value, at, offset, second.StreamTime())
	}
}
