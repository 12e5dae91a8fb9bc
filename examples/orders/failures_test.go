package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/avro"
	"github.com/gregorhq/gregor/streams/serde/debezium"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	instanceOf = flag.String("instance-of", "", "run the application on this broker, instead of the tests")
	stateDir   = flag.String("state-dir", "", "the state directory of the instance")
	killAt     = flag.Int64("kill-at", 0, "the call during which the instance sends itself SIGKILL")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *instanceOf == "" {
		os.Exit(m.Run())
	}
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		log.Fatal(err)
	}
	var calls atomic.Int64
	checkOrDie := func(ctx context.Context, key Key, sale Sale) (Sale, error) {
		if calls.Add(1) == *killAt {
			return sale, self.Kill()
		}
		return checkCredit(ctx, key, sale)
	}
	config := streams.Config{Brokers: []string{*instanceOf}, StateDir: *stateDir, SessionTimeout: 2 * time.Second}
	log.Fatal(process(context.Background(), config, *registryFlag, checkOrDie, 100))
}

func TestTotalsAreExactThroughKills(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	dir := t.TempDir()
	launch := func(killAt int) *harness.Process {
		return harness.Launch(t, exec.Command(os.Args[0],
			"-instance-of", c.Brokers[0], "-registry", c.registry.URL, "-state-dir", dir, "-kill-at", fmt.Sprint(killAt)))
	}
	c.place(6000)
	for _, call := range []int{2350, 1777} {
		if err := launch(call).Wait(harness.Patience); fmt.Sprint(err) != "signal: killed" {
			t.Fatalf("the instance ended with %v", err)
		}
	}
	launch(0)
	c.awaitTotals()
	c.place(customerCount) // shows orders that are counted again after the totals were right
	c.awaitTotals()
}

// The application meets an outage whenever it needs the registry: for its inputs, its state and its output, for a new
// schema while it runs, and for its changelog after a restart.
func TestRegistryOutagesLoseNoRecord(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	var attempts sync.Map
	flaky := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		count, _ := attempts.LoadOrStore(r.URL.Path, new(atomic.Int32))
		switch count.(*atomic.Int32).Add(1) % 3 {
		case 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case 2:
			panic(http.ErrAbortHandler)
		default:
			c.registry.Config.Handler.ServeHTTP(w, r)
		}
	}))
	defer flaky.Close()
	config := streams.Config{Errors: onlyGarbageIsBad(t)}
	stop := c.start(config, flaky.URL, checkCredit, 100)
	defer stop()
	c.place(customerCount)
	c.awaitTotals()

	changed := avro.Must[debezium.Envelope[Order]](c.schemas, avro.WithName("changed.Envelope")) // has another id
	c.orders = streams.NewTopic(ordersTopic, c.orders.KeySerde(), changed)
	raw := streams.NewTopic(ordersTopic, c.orders.KeySerde(), serde.String)
	check(t, demo.Produce(c.Demo, raw, Key{}, garbage, time.Now()))
	c.place(customerCount)
	c.awaitTotals()
	letters := streams.NewTopic(deadLetterTopic, serde.Bytes, serde.String)
	check(t, demo.Consume(c.ctx, c.Demo, letters, func(_ []byte, value string, _ time.Time) bool { return value != garbage }))

	stop()
	defer c.start(config, flaky.URL, checkCredit, 100)()
	c.place(customerCount)
	c.awaitTotals()
}

// garbage has an unknown schema id.
const garbage = "\x00garbage"

func onlyGarbageIsBad(t *testing.T) streams.ErrorHandlers {
	handle := func(e *streams.RecordError) streams.ErrorAction {
		if string(e.Value) != garbage {
			t.Errorf("a good record became a dead letter: %v", e)
		}
		return streams.DeadLetter
	}
	return streams.ErrorHandlers{OnDecode: handle, OnProcess: handle, OnEncode: handle, DeadLetterTopic: deadLetterTopic}
}

// The application is stopped during an outage, or stops because the registry refuses a request.
func TestStopWithoutRegistryLosesNoRecord(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	config := streams.Config{Brokers: c.Brokers, Errors: onlyGarbageIsBad(t)}
	// The schema with the id 4 is that of the orders.
	for _, path := range []string{"/schemas/ids/", "/schemas/ids/4", "/subjects/" + applicationID, "/subjects/" + totalsTopic} {
		for _, status := range []int{http.StatusServiceUnavailable, http.StatusForbidden} {
			c.place(customerCount)
			ctx, stop := context.WithCancel(c.ctx)
			broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if !strings.HasPrefix(r.URL.Path, path) {
					c.registry.Config.Handler.ServeHTTP(w, r)
					return
				}
				w.WriteHeader(status)
				if status == http.StatusServiceUnavailable {
					stop()
				}
			}))
			err := process(ctx, config, broken.URL, checkCredit, 100)
			if status == http.StatusForbidden && !errors.Is(err, serde.ErrUnavailable) {
				t.Errorf("%s is refused: got %v, want ErrUnavailable", path, err)
			}
			stop()
			broken.Close()
		}
	}
	defer c.start(config, c.registry.URL, checkCredit, 100)()
	c.awaitTotals()
}
