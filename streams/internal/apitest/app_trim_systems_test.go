//go:build integration && changelogs

package streams_test

import (
	"flag"
	"net"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/test/bench/kafka"
	"github.com/gregorhq/gregor/test/harness"
)

var releasedExpiring = flag.String("released-expiring", "", "path of testdata/expiring, built with the library of version 0.7")

func smallJVM(jars string, arguments ...string) []string {
	return append([]string{"java", "-Xmx400m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", os.Getenv(jars) + "/*"}, arguments...)
}

func startEagerKafka(t *testing.T) string {
	dir, port := t.TempDir(), harness.Port()
	lines := append(kafka.SingleNode(dir, port, harness.Port()), "offsets.topic.num.partitions=1",
		"group.initial.rebalance.delay.ms=0", "log.initial.task.delay.ms=100", "log.retention.check.interval.ms=200", "log.retention.ms=-1",
		"log.cleaner.backoff.ms=200", "log.cleaner.min.cleanable.ratio=0", "log.cleaner.dedupe.buffer.size=8000000", "log.roll.ms=10000")
	file, format, err := kafka.WriteProperties(os.Getenv("GREGOR_KAFKA_JARS"), dir, lines)
	if err != nil {
		t.Fatal(err)
	}
	if out, err := format.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	line := smallJVM("GREGOR_KAFKA_JARS", "kafka.Kafka", file)
	harness.Launch(t, exec.Command(line[0], line[1:]...))
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	harness.Retry(t, harness.Listening(address))
	return address
}

// onBothBrokers runs a test on brokers that apply retention and compaction at once.
func onBothBrokers(t *testing.T, test func(t *testing.T, start func(t *testing.T) *cluster)) {
	if *releasedExpiring == "" {
		t.Fatal(`run this test with "make streams-changelogs"`)
	}
	t.Run("gregor", func(t *testing.T) {
		test(t, func(t *testing.T) *cluster { return connect(t, gregortest.Start(t, eagerBroker...).Addr(), nil) })
	})
	t.Run("kafka", func(t *testing.T) {
		test(t, func(t *testing.T) *cluster { return connect(t, startEagerKafka(t), nil) })
	})
}

var otherLibraries = []string{"0.7", "java"}

// runWith runs expiringStores with another library, which has no state of its own.
func (f *expiringFeed) runWith(library string, work func()) {
	line := []string{*releasedExpiring, f.addr}
	if library == "java" {
		line = smallJVM("GREGOR_STREAMS_JARS", "../../testdata/expiring/Expiring.java", f.addr, f.t.TempDir())
	}
	process := harness.Launch(f.t, exec.Command(line[0], line[1:]...))
	work()
	f.check(nil, process.Stop(harness.Patience))
}

// runWithoutWarning runs expiringStores with this library.
func (f *expiringFeed) runWithoutWarning(work func()) {
	var log logBook
	r := f.run(streams.Config{Logger: log.logger(), RepartitionPurgeInterval: eagerTrimPeriod}, expiringStores)
	work()
	r.close()
	log.wantNoWarning(f.t)
}

// The events are a year old, so for the brokers, each stop lasts that long.
func TestChangelogsLevelOffAndOutlastAStopInEachLibrary(t *testing.T) {
	onBothBrokers(t, func(t *testing.T, start func(*testing.T) *cluster) {
		f := newExpiringFeed(start(t), aYear)
		f.runWithoutWarning(func() {
			f.levelOff(20)
			f.step()
		})
		for _, topic := range expiringLogs {
			start, end := f.logBounds(topic)
			t.Logf("%s keeps %d of %d records", topic, end-start, end)
		}
		f.awaitCleanup()
		f.runWithoutWarning(func() { f.levelOff(1) })
		for _, library := range otherLibraries {
			f.runWith(library, f.step)
			f.awaitCleanup()
			f.runWithoutWarning(func() {
				f.levelOff(2)
				f.step()
			})
		}
	})
}

func TestChangelogsThatRetentionHasTrimmedRestoreWithoutWarning(t *testing.T) {
	onBothBrokers(t, func(t *testing.T, start func(*testing.T) *cluster) {
		for _, library := range otherLibraries {
			t.Run(library, func(t *testing.T) {
				f := newExpiringFeed(start(t), 3*24*time.Hour)
				f.runWith(library, func() {
					f.step()
					f.awaitCleanup()
					f.jumpTo(time.Hour)
					f.step()
				})
				for _, topic := range []string{windowsLog, sessionsLog, joinLog} {
					waitUntil(t, "the retention of "+topic, func() bool {
						start, _ := f.logBounds(topic)
						return start > 0
					})
				}
				f.runWithoutWarning(func() { f.levelOff(5) })
			})
		}
	})
}
