package mirror_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// linkable is a node that can run links.
type linkable struct{ *apptest.Browser }

func (l linkable) Addr() string { return l.Daemon.Addresses()[0].String() }

func TestWayBackCopiesOnlyWhatIsNew(t *testing.T) {
	t.Parallel()
	old, moved := linkable{apptest.StartConsole(t)}, linkable{apptest.StartConsole(t, "link.sync.interval.ms=200")}
	control := func(command wire.LinkCommand) {
		command.Name = "old"
		if _, err := admin.New(client(t, moved), time.Minute).Links.ControlLink(t.Context(), command, time.Minute, nil); err != nil {
			t.Fatal(err)
		}
	}
	commit := func(group string, offset int64) {
		offsets := kadm.OffsetsList{{Topic: "orders", At: offset, LeaderEpoch: -1}}.Offsets()
		if err := kadm.NewClient(client(t, moved)).CommitAllOffsets(t.Context(), group, offsets); err != nil {
			t.Fatal(err)
		}
	}
	target := kadm.NewClient(client(t, old))
	awaitOffset := func(group string, want int64) {
		connecttest.Eventually(t, func() bool {
			offsets, err := target.FetchOffsets(t.Context(), group)
			return err == nil && offsets["orders"][0].At == want
		}, "the offset of "+group+" was not copied")
	}
	createTopic(t, old, "orders", 2)
	produce(t, old, "orders", 2, 0, 100)
	control(wire.LinkCommand{Action: wire.CreateLink, Spec: wire.LinkSpec{From: old.Addr()}})
	control(wire.LinkCommand{Action: wire.PromoteLink})
	produce(t, moved, "orders", 2, 100, 103)
	createTopic(t, moved, "later", 1)
	produce(t, moved, "later", 1, 0, 5)
	commit("behind", 80)

	url, stop := workertest.Start(t, old.Addr(), mirror.Plugins("1")...)
	config := fast(moved, "Mirror", map[string]string{"start.at": "promotion", "tasks.max": "2"})
	connecttest.Create(t, url, "back", config)
	wantOnce(t, old, "orders", 2, 103)
	wantOnce(t, old, "later", 1, 5)
	awaitOffset("behind", 80)

	stop()
	control(wire.LinkCommand{Action: wire.DeleteLink})
	url, _ = workertest.Start(t, old.Addr(), mirror.Plugins("1")...)
	produce(t, moved, "orders", 2, 103, 110)
	commit("behind", 90)
	wantOnce(t, old, "orders", 2, 110)
	awaitOffset("behind", 90)

	connecttest.Create(t, url, "late", config)
	connecttest.Eventually(t, func() bool {
		var status json.RawMessage
		return workertest.Call("GET", url+"/connectors/late/status", nil, &status) == nil && strings.Contains(string(status), "no link says")
	}, "a connector without the link has not failed")
}

// promoted returns the way back, whose connector is not created yet, after a link has copied what fill has written.
func promoted(t *testing.T, fill func(old broker)) (m *migration, old broker) {
	old = linkable{apptest.StartConsole(t)}
	moved := linkable{apptest.StartConsole(t, "link.sync.interval.ms=200", "log.cleaner.backoff.ms=100")}
	fill(old)
	create := wire.LinkCommand{Name: "old", Action: wire.CreateLink, Spec: wire.LinkSpec{From: old.Addr()}}
	for _, command := range []wire.LinkCommand{create, {Name: "old", Action: wire.PromoteLink}} {
		if _, err := admin.New(client(t, moved), time.Minute).Links.ControlLink(t.Context(), command, time.Minute, nil); err != nil {
			t.Fatal(err)
		}
	}
	m = &migration{t: t, source: moved}
	m.url, _ = workertest.Start(t, old.Addr(), mirror.Plugins("1")...)
	return m, old
}

func (m *migration) goBack() {
	connecttest.Create(m.t, m.url, "old", fast(m.source, "Mirror", map[string]string{"start.at": "promotion"}))
}

func write(t *testing.T, b broker, key string, value []byte, headers ...kgo.RecordHeader) {
	t.Helper()
	r := &kgo.Record{Topic: "orders", Key: []byte(key), Value: value, Headers: headers}
	if err := client(t, b).ProduceSync(t.Context(), r).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func commitAt(t *testing.T, b broker, group string, offset int64) {
	t.Helper()
	offsets := kadm.OffsetsList{{Topic: "orders", At: offset, LeaderEpoch: -1}}.Offsets()
	if err := kadm.NewClient(client(t, b)).CommitAllOffsets(t.Context(), group, offsets); err != nil {
		t.Fatal(err)
	}
}

func awaitGroup(t *testing.T, b broker, group string, want int64) {
	t.Helper()
	c := kadm.NewClient(client(t, b))
	connecttest.Eventually(t, func() bool {
		offsets, err := c.FetchOffsets(t.Context(), group)
		o, ok := offsets.Lookup("orders", 0)
		return err == nil && ok && o.At == want
	}, fmt.Sprintf("group %s does not get to %d", group, want))
}

func TestWayBackKeepsARewind(t *testing.T) {
	t.Parallel()
	m, old := promoted(t, func(old broker) {
		createTopic(t, old, "orders", 1)
		produce(t, old, "orders", 1, 0, 6)
		commitAt(t, old, "replay", 5)
	})
	commitAt(t, m.source, "replay", 1)
	m.goBack()
	awaitGroup(t, old, "replay", 1)
}

func TestRewindIsCopiedUnlessTheGroupHasMoved(t *testing.T) {
	t.Parallel()
	m := migrate(t, gregortest.Start(t))
	for _, group := range []string{"stays", "moves"} {
		commitAt(t, m.source, group, 1)
		awaitGroup(t, m.target, group, 1)
	}
	commitAt(t, m.source, "clock", 1) // once it arrives, the round before has been stored
	awaitGroup(t, m.target, "clock", 1)
	m.stop()
	commitAt(t, m.target, "moves", 7)
	commitAt(t, m.source, "moves", 0)
	commitAt(t, m.source, "stays", 0)
	m.call("PUT", "/resume", nil)
	awaitGroup(t, m.target, "stays", 0)
	commitAt(t, m.source, "clock", 0)
	awaitGroup(t, m.target, "clock", 0)
	awaitGroup(t, m.target, "moves", 7)
}

var quickCompaction = []string{"cleanup.policy", "compact", "segment.ms", "100",
	"min.cleanable.dirty.ratio", "0.01", "delete.retention.ms", "500"}

// missDeletion deletes the key ann on the source, and waits until the tombstone is gone. Once start has started the connector, it
// must fail, and its remedy must remove the key.
func (m *migration) missDeletion(target broker, start func()) {
	t := m.t
	write(t, m.source, "ann", nil)
	connecttest.Eventually(t, func() bool {
		write(t, m.source, "bob", []byte("1"))
		return keyAt(t, m.source, 0) == "bob"
	}, "the tombstone stays")
	start()
	m.await("/status", "FAILED", "topic orders was behind for longer than delete.retention.ms", "delete orders on the target")
	if _, err := kadm.NewClient(client(t, target)).DeleteTopic(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	m.call("PATCH", "/config", map[string]string{"data.loss.policy": "continue"})
	if key := keyAt(t, target, 0); key != "bob" {
		t.Errorf("the target begins with the key %s", key)
	}
}

func TestWayBackNoticesAMissedDeletion(t *testing.T) {
	t.Parallel()
	m, old := promoted(t, func(old broker) {
		createTopic(t, old, "orders", 1, quickCompaction...)
		write(t, old, "ann", []byte("secret"))
	})
	m.missDeletion(old, m.goBack)
}

func TestStoppedMirrorNoticesAMissedDeletion(t *testing.T) {
	t.Parallel()
	m := &migration{t: t, source: linkable{apptest.StartConsole(t, "log.cleaner.backoff.ms=100")}, target: gregortest.Start(t)}
	createTopic(t, m.source, "orders", 1, quickCompaction...)
	write(t, m.source, "ann", []byte("secret"))
	m.url, _ = workertest.Start(t, m.target.Addr(), mirror.Plugins("1")...)
	connecttest.Create(t, m.url, "old", fast(m.source, "Mirror", nil))
	m.await("/offsets", `"lag":0,"offset":0`)
	m.stop()
	m.missDeletion(m.target, func() { m.call("PUT", "/resume", nil) })
}

func deliverAt(due time.Time) kgo.RecordHeader {
	return kgo.RecordHeader{Key: "deliver-at", Value: fmt.Append(nil, due.UnixMilli())}
}

func TestDelayedRecordsRemainToBeCopied(t *testing.T) {
	t.Parallel()
	m := &migration{t: t, source: gregortest.Start(t), target: gregortest.Start(t)}
	createTopic(t, m.source, "orders", 1, "timed.delivery.enable", "true")
	write(t, m.source, "later", []byte("1"), deliverAt(time.Now().Add(time.Hour)))
	write(t, m.source, "now", []byte("1"))
	m.url, _ = workertest.Start(t, m.target.Addr(), mirror.Plugins("1")...)
	connecttest.Create(t, m.url, "old", fast(m.source, "Mirror", nil))
	m.await("/offsets?expand=lag", `"lag":1,"offset":1,`, `"records":1,"up_to":false,"delayed":1`)
}

// TestWayBackDoesNotRepeatARelease starts the mirror after both clusters have released a record that was pending at the promotion.
func TestWayBackDoesNotRepeatARelease(t *testing.T) {
	t.Parallel()
	m, old := promoted(t, func(old broker) {
		createTopic(t, old, "orders", 1, "timed.delivery.enable", "true")
		write(t, old, "first", []byte("1"))
		write(t, old, "pending", []byte("1"), deliverAt(time.Now().Add(7*time.Second)))
	})
	write(t, m.source, "new", []byte("1"))
	commitAt(t, m.source, "reader", 3) // it has read new, but not pending
	for b, count := range map[broker]int{m.source: 3, old: 2} {
		consume(t, client(t, b, fromStart("orders")...), count)
	}
	write(t, m.source, "last", []byte("1"), deliverAt(time.Now())) // its release follows that of any copy of pending
	m.goBack()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var keys []string
	for c := client(t, old, fromStart("orders")...); !slices.Contains(keys, "last") && ctx.Err() == nil; {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { keys = append(keys, string(r.Key)) })
	}
	if want := []string{"first", "pending", "new", "last"}; !slices.Equal(keys, want) {
		t.Errorf("the old cluster has %v, want %v", keys, want)
	}
	commitAt(t, m.source, "clock", 1)
	awaitGroup(t, old, "clock", 1)
	commitAt(t, m.source, "clock", 2) // a whole round has now seen all that was copied
	awaitGroup(t, old, "clock", 2)
	if keyAt(t, m.source, 2) == "new" { // unless the record was due before that was written
		awaitGroup(t, old, "reader", 3) // the old cluster's own release, after its progress record
	}
}

// keyAt returns the key of the first record of orders at or after an offset.
func keyAt(t *testing.T, b broker, offset int64) string {
	c := client(t, b, kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().At(offset)),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for ctx.Err() == nil {
		if records := c.PollFetches(ctx).Records(); len(records) > 0 {
			return string(records[0].Key)
		}
	}
	return ""
}
