package streams_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
)

func countLetters(b *streams.Builder) {
	printCounts(streams.GroupBy(stream(b, "in"), value).Count(counts("n")))
}

// sendLetters writes 10 records for each of the letters a to e.
func (c *cluster) sendLetters() {
	for i := range 50 {
		c.send("in", fmt.Sprint(i), string(rune('a'+i%5)), 1)
	}
	c.flush()
}

func instanceID(t *testing.T, dir ...string) string {
	t.Helper()
	id, err := os.ReadFile(filepath.Join(append(dir, "instance-id")...))
	if err != nil {
		t.Fatal(err)
	}
	return string(id)
}

func TestInstancesWithOneStateDirHaveTheirOwnIdentities(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 2, "out": 1})
	log := new(logBook)
	config := streams.Config{StateDir: t.TempDir(), Logger: log.logger()}
	c.run(config, countLetters).waitUntilRunning()
	second := c.run(config, countLetters)
	second.waitUntilRunning()
	c.sendLetters()
	c.wantCounts("out", 10)
	log.waitFor(t, "another instance uses the state directory")
	id := instanceID(t, config.StateDir, "app", "instance-2")
	if id == instanceID(t, config.StateDir, "app") || strings.Contains(log.String(), "FENCED") {
		t.Errorf("both instances have the id %s:\n%s", id, log)
	}
	second.close()
	if err := second.app.CleanUp(); err == nil || instanceID(t, config.StateDir, "app", "instance-2") != id {
		t.Errorf("got %v from CleanUp of a directory in use", err)
	}
}

func TestTwinTakesANewTransactionalID(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 2, "out": 1})
	log := new(logBook)
	original := streams.Config{StateDir: t.TempDir(), Logger: log.logger()}
	c.run(original, countLetters).waitUntilRunning()
	copied := original
	copied.StateDir = t.TempDir()
	c.check(nil, os.CopyFS(copied.StateDir, os.DirFS(original.StateDir)))
	c.run(copied, countLetters).waitUntilRunning()
	sent := 0
	waitUntil(t, "a new id", func() bool {
		c.sendLetters()
		sent += 10
		return strings.Contains(log.String(), "taking a new id")
	})
	c.wantCounts("out", sent)
	if instanceID(t, original.StateDir, "app") == instanceID(t, copied.StateDir, "app") {
		t.Error("the directories still have one id")
	}
	t.Log(log)
}

// lossyConn drops all that is written to it after the first Produce request, if it is the first connection to see one.
type lossyConn struct {
	net.Conn
	claimed *atomic.Bool
	lost    bool
}

func (c *lossyConn) Write(p []byte) (int, error) {
	isProduce := len(p) > 6 && p[4] == 0 && p[5] == 0
	if c.lost = c.lost || isProduce && strings.Contains(string(p), "vanishing") && c.claimed.CompareAndSwap(false, true); c.lost {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestFlushEndsWithTheTransaction(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	var claimed atomic.Bool
	dialer := kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, host)
		return &lossyConn{Conn: conn, claimed: &claimed}, err
	})
	log := new(logBook)
	options := []kgo.Opt{dialer, kgo.ProduceRequestTimeout(time.Hour), kgo.ProducerBatchCompression(kgo.NoCompression())}
	c.run(streams.Config{TransactionTimeout: time.Second, Logger: log.logger(), ClientOptions: options},
		func(b *streams.Builder) { stream(b, "in").To(topicOf("out")) })
	c.sendNow("in", "k", "vanishing")
	c.waitForTable("out", map[string]string{"k": "vanishing"})
	log.waitFor(t, "have not acknowledged the records in time")
}

// clientIDs notes the client id in each request.
type clientIDs struct {
	net.Conn
	seen *logBook
}

func (c clientIDs) Write(p []byte) (int, error) {
	const start = 14 // after the size, the key, the version, the correlation id and the length
	fmt.Fprintf(c.seen, "%s\n", p[start:start+int(p[start-1])])
	return c.Conn.Write(p)
}

func TestClientsAreNamedAfterTheApplication(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	sent := 0
	for want, options := range map[string][]kgo.Opt{"app": nil, "mine": {kgo.ClientID("mine")}} {
		seen := new(logBook)
		options = append(options, kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, host)
			return clientIDs{conn, seen}, err
		}))
		r := c.run(streams.Config{ClientOptions: options}, countLetters)
		c.sendLetters()
		sent += 10
		c.wantCounts("out", sent)
		r.close()
		if others := strings.ReplaceAll(seen.String(), want+"\n", ""); others != "" || seen.String() == "" {
			t.Errorf("got the client ids %q besides %s", others, want)
		}
	}
}
