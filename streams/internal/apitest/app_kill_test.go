package streams_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/test/harness"
)

// If the brokerEnv environment variable is set, the test binary runs an instance of the app instead of the tests.
// brokerEnv contains the brokers' addresses, and stateDirEnv contains the instance's state directory. If exactlyOnceEnv
// is set, the instance runs countOnce instead of collectSets.
const (
	brokerEnv      = "GREGOR_STREAMS_TEST_BROKER"
	stateDirEnv    = "GREGOR_STREAMS_TEST_STATE_DIR"
	exactlyOnceEnv = "GREGOR_STREAMS_TEST_EXACTLY_ONCE"
	keepRowsEnv    = "GREGOR_STREAMS_TEST_KEEP_ROWS" // the instance keeps the last value of each key instead
	defaultsEnv    = "GREGOR_STREAMS_TEST_DEFAULTS"  // it runs countByValue, with no optional setting
)

func TestMain(m *testing.M) {
	addr := os.Getenv(brokerEnv)
	if addr == "" {
		os.Exit(m.Run())
	}
	config := streams.Config{ApplicationID: "app", Brokers: strings.Split(addr, ","), CommitInterval: 50 * time.Millisecond, SessionTimeout: 3 * time.Second,
		StateDir: os.Getenv(stateDirEnv)}
	b := streams.NewBuilder()
	if os.Getenv(exactlyOnceEnv) != "" {
		config.Standbys = 1
		countOnce(b)
	} else if os.Getenv(defaultsEnv) != "" {
		config = streams.Config{ApplicationID: config.ApplicationID, Brokers: config.Brokers}
		countByValue(b)
	} else if setting := os.Getenv(replayEnv); setting != "" {
		configureReplay(&config, b, setting)
	} else if os.Getenv(keepRowsEnv) != "" {
		config.CommitInterval = 5 * time.Second
		if config.AtLeastOnce = os.Getenv(keepRowsEnv) != "once"; !config.AtLeastOnce {
			config.CommitInterval = time.Minute
		}
		keepRows(b)
	} else {
		config.AtLeastOnce = true
		collectSets(b)
	}
	topology, err := b.Build()
	if err == nil {
		var app *streams.App
		if app, err = streams.NewApp(topology, config); err == nil {
			err = app.Run(context.Background())
		}
	}
	fmt.Fprintln(os.Stderr, "instance:", err)
	os.Exit(1)
}

func keepRows(b *streams.Builder) {
	stream(b, "in").GroupByKey().Reduce(func(_, v string) string { return v }, kv("rows").WithBackend(diskstore.Pebble))
}

// collectSets stores the set of values for each key. Processing a record twice does not change the result.
func collectSets(b *streams.Builder) {
	byValue := streams.SelectKey(stream(b, "lines"), func(_, v string) string { return v[:1] })
	sets := streams.Aggregate(byValue.GroupByKey(), func() string { return "" }, func(_, v, agg string) string {
		all := strings.Fields(agg)
		if i, found := slices.BinarySearch(all, v); !found {
			all = slices.Insert(all, i, v)
		}
		return strings.Join(all, " ")
	}, kv("sets").WithBackend(diskstore.Pebble))
	sets.ToStream().To(topicOf("counts"))
}

// startProcess starts an instance of the app in another process.
func startProcess(t *testing.T, env ...string) *harness.Process {
	victim := exec.Command(os.Args[0], "-test.run=^$")
	victim.Env = append(os.Environ(), env...)
	return harness.Launch(t, victim)
}

// Instances are killed with SIGKILL while they process records, and restart with their state directories. In the end,
// the result must contain every record.
func TestNoRecordIsLostWhenInstancesAreKilled(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 4, "counts": 2}, gregortest.With("group.min.session.timeout.ms", "1000"))
	start := func(dir string) *harness.Process { return startProcess(t, brokerEnv+"="+c.addr, stateDirEnv+"="+dir) }
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	instances := []*harness.Process{start(dirs[0]), start(dirs[1]), start(dirs[2])}
	defer func() {
		for _, i := range instances {
			i.Kill()
		}
	}()
	sets, n := map[string][]string{}, 0
	next := time.Now().Add(time.Second)
	for kills := 0; kills < 2*rounds; {
		for range 20 {
			v := fmt.Sprintf("%c%05d", 'a'+n%5, n)
			c.send("lines", fmt.Sprint(n), v, int64(n))
			sets[v[:1]] = append(sets[v[:1]], v)
			n++
		}
		c.flush()
		if time.Now().After(next) {
			i := rand.IntN(len(instances))
			instances[i].Kill()
			instances[i] = start(dirs[i])
			kills++
			next = time.Now().Add(rand.N(2 * time.Second))
		}
		time.Sleep(50 * time.Millisecond)
	}
	want := map[string]string{}
	for k, all := range sets {
		slices.Sort(all)
		want[k] = strings.Join(all, " ")
	}
	c.waitForTable("counts", want)
	t.Logf("%d records", n)
}
