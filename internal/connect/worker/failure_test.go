package worker_test

import (
	"context"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

type panickingSink struct{}

func (panickingSink) Put(context.Context, []*connect.Record) error { panic("bad record") }
func (panickingSink) Close() error                                 { return nil }

func TestPanicOnlyFailsTheConnector(t *testing.T) {
	t.Parallel()
	w := startWorkerWith(t, func(o *worker.Options) {
		o.Plugins = append(o.Plugins,
			&connect.Plugin{Class: "BadSink",
				Sink: func(context.Context, connect.Config) (connect.Sink, error) { return panickingSink{}, nil }},
			&connect.Plugin{Class: "BadSource", Source: o.Plugins[0].Source,
				Tasks: func(context.Context, connect.Config, int) ([]connect.Config, error) { panic("bad plan") }})
	}, gregortest.Start(t).Addr())
	in := filepath.Join(t.TempDir(), "in")
	appendTo(t, in, lines(0, 1))
	w.until("POST", "/connectors", connector("in", "FileStreamSource", "file", in, "topic", "lines"), "201")
	w.until("GET", "/connectors/in/topics", "", "lines")
	w.until("POST", "/connectors", connector("sink", "BadSink", "topics", "lines"), "201")
	w.until("POST", "/connectors", connector("source", "BadSource"), "201")
	w.until("GET", "/connectors/sink/status", "", "the connector panicked: bad record")
	w.until("GET", "/connectors/source/status", "", "the connector panicked: bad plan")
}

// TestPlanStartsOverAfterLostLeadership removes the leader from its group while it plans a connector's tasks.
func TestPlanStartsOverAfterLostLeadership(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t).Addr()
	var calls atomic.Int32
	w := startWorkerWith(t, func(o *worker.Options) {
		o.Plugins[0].Tasks = func(ctx context.Context, _ connect.Config, _ int) ([]connect.Config, error) {
			if calls.Add(1) == 1 {
				<-ctx.Done()
			}
			return []connect.Config{nil}, nil
		}
	}, broker)
	in := filepath.Join(t.TempDir(), "in")
	w.until("POST", "/connectors", connector("in", "FileStreamSource", "file", in, "topic", "lines"), "201")
	eventually(t, func() bool { return calls.Load() == 1 }, func() string { return "the leader did not plan tasks" })
	client := newClient(t, broker)
	groups, err := kadm.NewClient(client).DescribeGroups(t.Context(), "workers")
	if err != nil {
		t.Fatal(err)
	}
	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Group = "workers"
	leave.Members = []kmsg.LeaveGroupRequestMember{{MemberID: groups["workers"].Members[0].MemberID}}
	if _, err := leave.RequestWith(t.Context(), client); err != nil {
		t.Fatal(err)
	}
	w.until("GET", "/connectors/in/status", "", `"tasks":[{"id":0,"state":"RUNNING"`)
}

// TestResetFencesOldTasks resets the offsets of a stopped source while one of its tasks still has an open transaction.
func TestResetFencesOldTasks(t *testing.T) {
	t.Parallel()
	broker, in := gregortest.Start(t).Addr(), filepath.Join(t.TempDir(), "in")
	w := startWorker(t, broker)
	appendTo(t, in, lines(0, 1))
	w.until("POST", "/connectors", connector("in", "FileStreamSource", "file", in, "topic", "lines"), "201")
	w.until("GET", "/connectors/in/offsets", "", "position")
	w.until("PUT", "/connectors/in/stop", "", "204")
	task := newClient(t, broker, kgo.TransactionalID("workers-in-0"))
	if err := task.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	position := &kgo.Record{Topic: "connect-offsets", Key: []byte(`["in",{}]`), Value: []byte(`{"position":9}`)}
	if err := task.ProduceSync(t.Context(), position).FirstErr(); err != nil {
		t.Fatal(err)
	}
	w.until("DELETE", "/connectors/in/offsets", "", "200")
	if task.EndTransaction(t.Context(), kgo.TryCommit) == nil {
		t.Error("the old task committed a position after the reset")
	}
}

func TestSinkMayNotReadItsDeadLetters(t *testing.T) {
	t.Parallel()
	w := startWorker(t, gregortest.Start(t).Addr())
	for option, value := range map[string]string{"topics": "orders,orders-failed", "topics.regex": "orders.*"} {
		status, text := w.call("POST", "/connectors", connector("out", "FileStreamSink", "file", "out", option, value,
			"errors.deadletterqueue.topic.name", "orders-failed"))
		if status != 400 || !strings.Contains(text, "its own dead letters") {
			t.Errorf("%s=%s: got %d %s", option, value, status, text)
		}
	}
}
