package streams_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/streams"
)

const countChangelog = "app-n-changelog"

// gate stands between an instance and the brokers. From the first request that its trigger matches, it holds up all
// requests, until it is opened.
type gate struct {
	trigger atomic.Pointer[func(request []byte) bool]
	isShut  atomic.Bool
}

type gatedConn struct {
	net.Conn
	gate *gate
}

func (c gatedConn) Write(request []byte) (int, error) {
	if trigger := c.gate.trigger.Load(); trigger != nil && (*trigger)(request) && c.gate.trigger.CompareAndSwap(trigger, nil) {
		c.gate.isShut.Store(true)
	}
	for c.gate.isShut.Load() {
		time.Sleep(10 * time.Millisecond)
	}
	return c.Conn.Write(request)
}

func (g *gate) shutAt(key kmsg.Key, content string) {
	g.trigger.Store(new(func(request []byte) bool {
		return int16(binary.BigEndian.Uint16(request[4:])) == key.Int16() && bytes.Contains(request, []byte(content))
	}))
}

func (g *gate) open() { g.isShut.Store(false) }

func (c *cluster) runBehindGate(config streams.Config) (*instance, *gate) {
	g := new(gate)
	config.ClientOptions = []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return gatedConn{conn, g}, err
		})}
	r := c.run(config, countOnDisk)
	c.t.Cleanup(g.open)
	return r, g
}

func encodedCount(n uint64) string { return string(binary.BigEndian.AppendUint64(nil, n)) }

// loggedCounts returns the values of all rows in the changelog, with 0 for a tombstone.
func (c *cluster) loggedCounts() (logged []uint64) {
	c.t.Helper()
	reader, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.ConsumeTopics(countChangelog))
	c.check(nil, err)
	defer reader.Close()
	for end := c.recordsIn(countChangelog); int64(len(logged)) < end; {
		for r := range reader.PollFetches(c.t.Context()).RecordsAll() {
			logged = append(logged, binary.BigEndian.Uint64(append(bytes.Clone(r.Value), make([]byte, 8)...)))
		}
	}
	return logged
}

// countAsSuccessor lets a new instance count ten more records, and stops it, so that nobody mends what the former owner writes.
func (c *cluster) countAsSuccessor(config streams.Config) {
	config.StateDir, config.SessionTimeout = c.t.TempDir(), 0
	successor := c.run(config, countOnDisk)
	c.sendKeys("aaaaaaaaaa")
	c.waitForTable("out", map[string]string{"a": "11"})
	successor.close()
}

// wantNoStaleRow checks that the former owner goes on with its successor's count, and has written no row before that.
func (c *cluster) wantNoStaleRow(former *instance) {
	c.t.Helper()
	c.sendKeys("a")
	waitUntil(c.t, "the former owner has committed the last record", func() bool {
		offsets, err := c.admin.FetchOffsets(c.t.Context(), "app")
		return err == nil && offsets["in"][0].At == 12
	})
	former.close()
	logged := c.loggedCounts()
	for i, count := range logged {
		if count != uint64(i+1) || len(logged) < 12 {
			c.t.Fatalf("the changelog has the counts %v", logged)
		}
	}
}

func TestInstanceThatWasCutOffWritesNoRow(t *testing.T) {
	t.Parallel()
	for name, content := range map[string]string{"while its rows wait": "", "while it sends them": "a\x10" + encodedCount(1)} {
		t.Run(name, func(t *testing.T) {
			bothProtocolsAtLeastOnce(t, func(t *testing.T, config streams.Config) {
				c := startCluster(t, map[string]int32{"in": 1, "out": 1}, gregortest.With("group.min.session.timeout.ms", "1000"))
				config.SessionTimeout = 4 * time.Second
				former, gate := c.runBehindGate(config)
				former.waitUntilRunning()
				gate.shutAt(kmsg.Produce, content)
				c.sendKeys("a")
				waitUntil(t, "the instance is cut off", gate.isShut.Load)
				c.countAsSuccessor(config)
				gate.open()
				c.wantNoStaleRow(former)
			})
		})
	}
}

// removeMember takes the only member out of the group, without its knowledge.
func (c *cluster) removeMember() {
	c.t.Helper()
	ctx, broker := c.t.Context(), c.client.SeedBrokers()[0]
	if c.groupType() == "streams" {
		described, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{"app"}}).RequestWith(ctx, broker)
		c.check(nil, err)
		id := described.Groups[0].Members[0].MemberID
		c.check((&kmsg.StreamsGroupHeartbeatRequest{Group: "app", MemberID: id, MemberEpoch: -1}).RequestWith(ctx, broker))
		return
	}
	described, err := c.admin.DescribeGroups(ctx, "app")
	c.check(nil, err)
	members := []kmsg.LeaveGroupRequestMember{{MemberID: described["app"].Members[0].MemberID}}
	c.check((&kmsg.LeaveGroupRequest{Group: "app", Members: members}).RequestWith(ctx, broker))
}

// To a former owner, its successor's rows are foreign. Its clock gives it no reason for doubt here.
func TestFormerOwnerThatWakesBeforeItsCheckRewritesNothing(t *testing.T) {
	bothProtocolsAtLeastOnce(t, func(t *testing.T, config streams.Config) {
		c := startInOut(t)
		config.SessionTimeout = 5 * time.Minute
		former, gate := c.runBehindGate(config)
		c.sendKeys("a")
		c.waitUntilCommitted(former)
		gate.shutAt(kmsg.ListOffsets, countChangelog)
		waitUntil(t, "the instance looks for foreign rows", gate.isShut.Load)
		c.removeMember()
		c.countAsSuccessor(config)
		gate.open()
		c.wantNoStaleRow(former)
	})
}

func TestIdleOwnerRewritesForeignRows(t *testing.T) {
	bothProtocolsAtLeastOnce(t, func(t *testing.T, config streams.Config) {
		c := startInOut(t)
		owner := c.run(config, countOnDisk)
		c.sendKeys("aaabb")
		c.waitUntilCommitted(owner)
		c.send(countChangelog, "a", encodedCount(1), 1)
		c.send(countChangelog, "b", "null", 1)
		c.send(countChangelog, "c", encodedCount(1), 1)
		c.flush()
		waitUntil(t, "the owner has rewritten three keys", func() bool { return c.recordsIn(countChangelog) == 5+3+3 })
		c.waitForTable(countChangelog, map[string]string{"a": encodedCount(3), "b": encodedCount(2)})
		owner.close()
		config.StateDir = t.TempDir()
		c.wantCount(config, countOnDisk, "n", 3)
	})
}

func TestOwnerRewritesForeignRowsBetweenItsOwnBeforeItStops(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	owner := c.run(streams.Config{AtLeastOnce: true, StateDir: t.TempDir()}, countOnDisk)
	c.sendKeys("aaa")
	c.waitUntilCommitted(owner)
	owner.close()
	owner = c.run(streams.Config{AtLeastOnce: true, StateDir: t.TempDir(), CommitInterval: time.Hour}, countOnDisk)
	c.sendKeys("b")
	c.waitForTable("out", map[string]string{"a": "3", "b": "1"})
	c.sendNow(countChangelog, "a", encodedCount(1))
	owner.close()
	c.wantCount(streams.Config{AtLeastOnce: true, StateDir: t.TempDir()}, countOnDisk, "n", 3)
}

func TestOwnerDoesNotUndoAnErasure(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	owner := c.run(streams.Config{AtLeastOnce: true, StateDir: t.TempDir()}, countOnDisk)
	c.sendKeys("ab")
	c.waitUntilCommitted(owner)
	c.check(admin.New(c.client, time.Minute).Erase(t.Context(), countChangelog, []byte("a"), func(wire.Erased) {}))
	c.sendNow(countChangelog, "b", encodedCount(7))
	waitUntil(t, "the owner has rewritten one key", func() bool { return owner.app.Metrics().RewrittenKeys == 1 })
	owner.close()
	c.wantCount(streams.Config{AtLeastOnce: true, StateDir: t.TempDir()}, countOnDisk, "n", 0)
}

// bothProtocolsAtLeastOnce runs a test without transactions, which would fence the former owner.
func bothProtocolsAtLeastOnce(t *testing.T, test func(t *testing.T, config streams.Config)) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		config.AtLeastOnce = true
		test(t, config)
	})
}
