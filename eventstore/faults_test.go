package eventstore

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// faultyConn passes the requests of one API to a function. kgo writes each request in one call.
type faultyConn struct {
	net.Conn
	key   kmsg.Key
	write func(net.Conn, []byte) (int, error)
}

func (c faultyConn) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == c.key {
		return c.write(c.Conn, request)
	}
	return c.Conn.Write(request)
}

func (f fixture) intercepting(key kmsg.Key, write func(net.Conn, []byte) (int, error)) fixture {
	return f.with(kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, host)
		return faultyConn{conn, key, write}, err
	}))
}

// losing returns a fixture whose first append loses its request, or its response if written is set. It calls meanwhile
// before the client notices.
func (f fixture) losing(written bool, meanwhile func()) fixture {
	var lost atomic.Bool
	return f.intercepting(kmsg.Produce, func(conn net.Conn, request []byte) (int, error) {
		if lost.Swap(true) {
			return conn.Write(request)
		}
		if written {
			_, err := conn.Write(request)
			f.is(err, nil)
			_, err = conn.Read(make([]byte, 1))
			f.is(err, nil)
		}
		meanwhile()
		return len(request), io.ErrUnexpectedEOF
	})
}

func TestLostResponseIsNoConflict(t *testing.T) {
	f := start(t, 1)
	if version := f.losing(true, func() { f.count("ann") }).write("ann", None, "0 1", nil); version != 1 {
		t.Errorf("got the version %v, not that of the first attempt", version)
	}
	f.losing(true, func() { f.count("ann") }).count("ann")
	f.has("ann", "0 1 2 3 4")
}

func TestLostRequestCanConflict(t *testing.T) {
	f := start(t, 1)
	loser := f.losing(false, func() { f.count("ann") })
	loser.write("ann", None, "x", ErrConflict)
	loser.count("ann")
	f.has("ann", "0 1")
}

func TestAbandonedAppendHasAnUnknownOutcome(t *testing.T) {
	f := start(t, 1)
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	returned := make(chan struct{})
	hasty := f.losing(true, func() { cancel(); <-returned })
	_, err := hasty.Update(ctx, "ann", func([]Event) ([]Event, error) { return eventsOf("a"), nil })
	close(returned)
	f.is(err, ErrUnknownOutcome)
	_, err = hasty.Append(ctx, "bob", None, Event{})
	f.is(err, context.Canceled)
	hasty.write("bob", None, "b", nil) // it must not pass for a duplicate
	f.has("ann", "a")
	f.has("bob", "b")
}

func TestBrokerThatIgnoresTheQueryIsUnsupported(t *testing.T) {
	f := start(t, 1)
	old := f.intercepting(kmsg.DescribeProducers, func(conn net.Conn, request []byte) (int, error) {
		return conn.Write(bytes.Replace(request, binary.AppendUvarint(nil, wire.KeyTag), binary.AppendUvarint(nil, 9_999), 1))
	})
	old.write("ann", None, "x", ErrUnsupported)
	f.has("ann", "")
}

func TestUpdatesTakeEffectOnceWhileLeadersMove(t *testing.T) {
	cluster := gregortest.StartCluster(t, 3)
	f := start(t, 3, cluster.Seeds()...)
	var counts [6]atomic.Int64
	var stopped atomic.Bool
	done := make(chan struct{})
	f.count("first")
	go func() {
		defer close(done)
		together(2*len(counts), func(i int) {
			for last := false; !last && !t.Failed(); counts[i/2].Add(1) {
				last = stopped.Load()
				f.count(fmt.Sprint(i / 2))
			}
		})
	}()
	for _, broker := range cluster.Brokers {
		f.count("first")
		broker.Restart()
	}
	stopped.Store(true)
	<-done
	for i := range counts {
		f.has(fmt.Sprint(i), numbers(0, int(counts[i].Load())))
	}
}
