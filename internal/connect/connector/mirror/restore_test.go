package mirror_test

import (
	"context"
	"encoding/binary"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// flakyTrash is a connection that breaks at the next questions to the trash.
type flakyTrash struct {
	net.Conn
	failures *atomic.Int32
}

func (c flakyTrash) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.DescribeLogDirs && c.failures.Add(-1) >= 0 {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(request)
}

func TestRestoredCopyWaitsForTheTrashToAnswer(t *testing.T) {
	t.Parallel()
	m := &migration{t: t, source: gregortest.Start(t), target: gregortest.Start(t)}
	createTopic(t, m.source, "orders", 1)
	produce(t, m.source, "orders", 1, 0, 20)
	var failures atomic.Int32
	m.url, _ = workertest.StartWith(t, m.target.Addr(), func(o *worker.Options) {
		o.Plugins = mirror.Plugins("1")
		o.Client = kit.Clients(m.target.Addr(), func(ctx context.Context, network, host string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, host)
			return flakyTrash{conn, &failures}, err
		})
	})
	connecttest.Create(t, m.url, "old", fast(m.source, "Mirror", map[string]string{"data.loss.policy": "continue"}))
	m.await("/offsets", `"lag":0,"offset":19`)
	m.stop()

	ctx, target := t.Context(), admin.New(client(t, m.target), time.Minute)
	if err := target.DeleteTopic(ctx, "orders"); err != nil {
		t.Fatal(err)
	}
	list, err := target.Trash.List(ctx, wire.TrashQuery{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := target.Trash.Restore(ctx, wire.TrashCommand{ID: list.Entries[0].ID}, time.Minute, func(wire.TrashRestore) {}); err != nil {
		t.Fatal(err)
	}
	failures.Store(2)
	produce(t, m.source, "orders", 1, 20, 30)
	m.call("PUT", "/resume", nil)
	m.await("/offsets", `"lag":0,"offset":29`)
	wantOnce(t, m.target, "orders", 1, 30)
}

func TestSourceThatReplacesItsSuccessorIsCopiedOnce(t *testing.T) {
	t.Parallel()
	m := &migration{t: t, source: gregortest.Start(t), target: gregortest.Start(t)}
	createTopic(t, m.source, "orders", 1)
	produce(t, m.source, "orders", 1, 0, 20)
	m.url, _ = workertest.StartWith(t, m.target.Addr(), func(o *worker.Options) { o.Plugins = mirror.Plugins("1") })
	connecttest.Create(t, m.url, "old", fast(m.source, "Mirror", map[string]string{"data.loss.policy": "continue"}))
	m.await("/offsets", `"lag":0,"offset":19`)
	m.stop()

	ctx, source := t.Context(), admin.New(client(t, m.source), time.Minute)
	if err := source.DeleteTopic(ctx, "orders"); err != nil {
		t.Fatal(err)
	}
	createTopic(t, m.source, "orders", 1)
	produce(t, m.source, "orders", 1, 100, 105)
	list, err := source.Trash.List(ctx, wire.TrashQuery{})
	if err != nil {
		t.Fatal(err)
	}
	replace := wire.TrashCommand{ID: list.Entries[0].ID, Replace: true}
	if _, err := source.Trash.Restore(ctx, replace, time.Minute, func(wire.TrashRestore) {}); err != nil {
		t.Fatal(err)
	}
	produce(t, m.source, "orders", 1, 20, 30)
	m.call("PUT", "/resume", nil)
	m.await("/offsets", `"lag":0,"offset":29`)
	wantOnce(t, m.target, "orders", 1, 30)
}
