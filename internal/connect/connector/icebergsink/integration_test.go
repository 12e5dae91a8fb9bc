//go:build integration

package icebergsink

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

var namespaces atomic.Int64

// inCatalog moves a lake to a new namespace of the servers.
func (l *lake) inCatalog(servers *icebergtest.Servers) *lake {
	delete(l.config, iceberg.WarehouseOption)
	maps.Copy(l.config, servers.Config())
	l.config[tablesOption] = fmt.Sprintf("n%d.%s", namespaces.Add(1), topic)
	return l
}

func TestFaultsWithRealServers(t *testing.T) {
	servers, judge := icebergtest.StartServers(t), icebergtest.StartPyIceberg(t)
	t.Run("sink", func(t *testing.T) {
		atEachCall(t, func(t *testing.T) *lake { return newLake(t).inCatalog(servers).produceTwoCommits() }, (*lake).wantEachRecordOnce)
	})
	t.Run("worker and catalog", func(t *testing.T) { killWorkersTasks(newLake(t).inCatalog(servers), judge, servers.Table) })
	t.Run("worker and directory", func(t *testing.T) {
		l := newLake(t)
		killWorkersTasks(l, judge, func(name string) icebergtest.Table { return icebergtest.InDirectory(l.dir, name) })
	})
}

// mortal is a sink that reaches nothing after one of its calls. It then makes the worker restart its task.
type mortal struct {
	*sink
	life context.Context
	next *atomic.Int64 // the committed position
}

func (m mortal) orDead(err error) error {
	if m.life.Err() != nil {
		return &host.TableError{Topics: []string{topic}, Err: host.ErrTableChanged}
	}
	return err
}

func (m mortal) note(state host.TableState, err error) (host.TableState, error) {
	if err = m.orDead(err); err == nil && state.Position != nil {
		m.next.Store(state.Position.Partitions[0].Next)
	}
	return state, err
}

func (m mortal) Open(_ context.Context, topic string) (host.TableState, error) {
	return m.note(m.sink.Open(m.life, topic))
}

func (m mortal) Put(_ context.Context, records []*connect.Record) error {
	return m.orDead(m.sink.Put(m.life, records))
}

func (m mortal) Tend(context.Context) error { return m.orDead(m.sink.Tend(m.life)) }

func (m mortal) Commit(_ context.Context, topic string, position host.TablePosition) (host.TableState, error) {
	return m.note(m.sink.Commit(m.life, topic, position))
}

// victims are connectors with numbers as names. Each one's task dies after the call with that number.
type victims struct {
	calls, next [500]atomic.Int64
	deaths      sync.Map // the kinds of calls
}

func (v *victims) plugin(l *lake) *connect.Plugin {
	plugin := Plugin("", l.pool)
	start := plugin.Sink
	plugin.Sink = func(ctx context.Context, config connect.Config) (connect.Sink, error) {
		n := config.Int("name")
		life, kill := context.WithCancel(l.Context())
		s, err := start(iceberg.WithObserver(ctx, func(call iceberg.Call, do func() error) error {
			if life.Err() != nil {
				return errInjected
			}
			err := do()
			if call.Kind == "config" || v.calls[n].Add(1) != int64(n) {
				return err
			}
			v.deaths.Store(call.Kind, true)
			kill()
			return errInjected
		}), config)
		if err != nil {
			return nil, err
		}
		return mortal{s.(*sink), life, &v.next[n]}, nil
	}
	return plugin
}

func killWorkersTasks(l *lake, judge *icebergtest.PyIceberg, locate func(name string) icebergtest.Table) {
	broker, v := gregortest.Start(l).Addr(), new(victims)
	url, _ := workertest.StartWith(l, broker, func(o *worker.Options) {
		o.Plugins, o.Files, o.Logger = []*connect.Plugin{v.plugin(l)}, l.dir, l.host.Logger
	})
	client := must(kgo.NewClient(kgo.SeedBrokers(broker), kgo.TransactionalID("shop"), kgo.AllowAutoTopicCreation(),
		kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	defer client.Close()
	var last *kgo.Record
	transact := func(text string, end kgo.TransactionEndTry) {
		ok(client.BeginTransaction())
		last = must(client.ProduceSync(l.Context(), kgo.StringRecord(fmt.Sprintf(`{"text": %q, %[1]q: 1}`, text))).First())
		ok(client.EndTransaction(l.Context(), end))
	}
	count := 0
	runUpTo := func(connectors int) {
		for ; count < connectors; count++ {
			l.set(fmt.Sprint("name=", count), fmt.Sprint(tablesOption, "=killed.t", count))
			connecttest.Create(l, url, l.config["name"], l.config)
		}
		for n := range count {
			connecttest.Eventually(l, func() bool { return v.next[n].Load() > last.Offset }, fmt.Sprint("connector ", n, " is behind"))
		}
	}
	l.set("connector.class=IcebergSink", "topics="+topic, "value.converter.schemas.enable=false", intervalOption+"=1000")

	transact("first", kgo.TryCommit)
	transact("aborted", kgo.TryAbort)
	transact("second", kgo.TryCommit)
	runUpTo(1) // it never dies, and so counts the calls
	runUpTo(int(v.calls[0].Load())*3 + 15)
	transact("aborted", kgo.TryAbort)
	transact("third", kgo.TryCommit)
	runUpTo(count)

	_, diedInCommit := v.deaths.Load("commit")
	if l.Logf("%d connectors for %d calls", count, v.calls[0].Load()); !diedInCommit || v.calls[count-1].Load() >= int64(count) {
		l.Error("some calls have killed no task")
	}
	for n := range count {
		var texts []string
		for _, row := range judge.Scan(l, locate(fmt.Sprint("killed.t", n)), icebergtest.Scan{}) {
			texts = append(texts, row["text"].(string))
		}
		slices.Sort(texts)
		l.wantRows(texts, "first", "second", "third")
	}
}
