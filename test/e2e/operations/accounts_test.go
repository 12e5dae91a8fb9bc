//go:build integration

package operations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/keyed"
	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/clientwarnings"
)

// bank collects what racing writers have seen.
type bank struct {
	*cluster
	clock atomic.Int64

	mu        sync.Mutex
	histories map[string][]operation
	counts    map[tally]int
}

type tally struct {
	client  string
	outcome outcome
	several bool
}

func (b *bank) note(key string, o operation) {
	o.end = b.clock.Add(1)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.histories[key] = append(b.histories[key], o)
	b.counts[tally{o.client, o.outcome, len(o.events) > 1}]++
}

// race loads accounts and appends to them until ctx ends.
func (b *bank) race(ctx context.Context, name string, client driver, reader *keyed.Client) {
	known := map[string]account{}
	for ctx.Err() == nil {
		// Three accounts are in use at a time. They change, because the checker's memory is quadratic in a history.
		key := fmt.Sprint("account-", b.clock.Load()/20_000+rand.Int64N(3))
		state, ok := known[key]
		if !ok || rand.N(20) == 0 {
			state = newAccount
		}
		begin := b.clock.Add(1)
		version, err := reader.Pages(ctx, keyed.Query{Topic: "accounts", Key: []byte(key), From: state.version + 1}, func(page keyed.Page) error {
			for _, r := range page.Records {
				state = state.after(event{r.Offset, string(r.Value)})
			}
			return nil
		})
		if err == nil {
			state.version = version
			known[key] = state
			b.note(key, operation{client: name, begin: begin, outcome: loaded, seen: state})
			time.Sleep(rand.N(10 * time.Millisecond)) // so that the fastest client does not always win
			b.note(key, b.spend(name, client, key, state))
		}
	}
}

var namedVersion = regexp.MustCompile(`conflict: .*? is at version (\w+)`)

// spend appends events that take most of the balance, so that two winners would overdraw it, or refill an empty account.
func (b *bank) spend(name string, client driver, key string, state account) operation {
	o, values := operation{client: name, seen: state, begin: b.clock.Add(1)}, ""
	for range max(1, rand.N(4)) {
		amount := cmp.Or(-(state.balance*3+3)/4, 100)
		e := event{value: fmt.Sprintf("%s:%d/%d", key, harness.Unique(), amount)}
		o.events, values, state = append(o.events, e), values+" "+e.value, state.after(e)
	}
	results, acknowledged := client("append accounts %s %s%s", key, keyed.FormatVersion(o.seen.version), values), 0
	for i, result := range results {
		n, _ := fmt.Sscanf(result, "ok %d", &o.events[i].offset)
		acknowledged += n
	}
	switch o.answer = strings.Join(results, "\t"); {
	case acknowledged > 0: // the checker objects unless all are
		o.outcome = appended
	case !strings.Contains("\t"+o.answer, "\trefused"):
		o.outcome = unknown
	case namedVersion.MatchString(o.answer):
		o.outcome, o.named = conflicted, namedVersion.FindStringSubmatch(o.answer)[1]
	case len(o.events) == 1:
		o.outcome = conflicted
	default:
		o.outcome = refused
	}
	return o
}

// impatient appends with Gregor's own client, and often gives up. The Kafka clients retry until they know the outcome.
func impatient(client *keyed.Client) driver {
	return func(format string, arguments ...any) (results []string) {
		words := strings.Fields(fmt.Sprintf(format, arguments...))
		expected, _ := keyed.ParseVersion(words[3])
		var records []*kgo.Record
		for _, value := range words[4:] {
			records = append(records, kgo.StringRecord(value))
		}
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Microsecond<<rand.N(12))
		defer cancel()
		_, err := client.Append(ctx, words[1], []byte(words[2]), expected, records...)
		if conflict, ok := errors.AsType[*keyed.Conflict](err); ok && !errors.Is(err, keyed.ErrUnknownOutcome) {
			return []string{"refused " + conflict.Message}
		} else if err != nil {
			return []string{"failed " + err.Error()}
		}
		for _, r := range records {
			results = append(results, fmt.Sprint("ok ", r.Offset))
		}
		return results
	}
}

// awaitProgress waits until each client has had another conflict, and appended again, with one event and with several.
func (b *bank) awaitProgress() {
	count := func(t tally) int {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.counts[t]
	}
	before := map[tally]int{{"impatient", unknown, true}: 0}
	for _, name := range clientNames {
		for _, t := range []tally{{name, appended, false}, {name, appended, true}, {name, conflicted, false}} {
			before[t] = count(t)
		}
	}
	for t, n := range before {
		b.Eventually(fmt.Sprintf("there is another %+v", t), func() bool { return count(t) > n })
	}
}

func TestWritersRaceOnAccounts(t *testing.T) {
	t.Parallel()
	b := &bank{cluster: startCluster(t, 3, "--set", clientwarnings.Setting), histories: map[string][]operation{}, counts: map[tally]int{}}
	b.Run("gregor topic create accounts -p 3 -c key.index.enable=true -c internal.segment.bytes=200000")
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for _, name := range clientNames {
		client, reader := drive(b.cluster, name), b.Client()
		t.Cleanup(reader.Close)
		b.Find(client("producer murmur2")[0], "^ok")
		writers.Go(func() { b.race(ctx, name, client, keyed.New(reader)) })
	}
	own := b.Client()
	t.Cleanup(own.Close)
	writers.Go(func() { b.race(ctx, "impatient", impatient(keyed.New(own)), keyed.New(own)) })
	repeater := b.Client()
	t.Cleanup(repeater.Close)
	watch, err := clientwarnings.Start(ctx, repeater, len(b.Nodes))
	b.Check(err)
	b.awaitProgress()
	kills := 0
	for end := time.Now().Add(*faultTime); kills < len(b.Nodes) || time.Now().Before(end); kills++ {
		time.Sleep(rand.N(2 * time.Second))
		victims := []*node{b.Nodes[kills%len(b.Nodes)]}
		if kills%7 == 6 {
			victims = b.Nodes
		}
		for _, n := range victims {
			n.Kill()
		}
		if len(victims) == 1 && kills%2 == 0 { // otherwise the node may be back before it has lost its partitions
			b.awaitProgress()
		}
		for _, n := range victims {
			n.Launch()
		}
		b.AwaitHealthy()
		b.awaitProgress()
	}
	stop()
	writers.Wait()
	t.Logf("%d kills, %d accounts", kills, len(b.histories))
	b.audit()
	summary, err := watch.Stop()
	t.Log("duplicates:", summary)
	b.Check(err)
}

func (b *bank) audit() {
	logs := map[string][]event{}
	for at, value := range b.Read("accounts") {
		key, _, _ := strings.Cut(value, ":")
		logs[key] = append(logs[key], event{at.Offset, value})
	}
	for key, history := range b.histories {
		slices.SortFunc(logs[key], func(a, b event) int { return cmp.Compare(a.offset, b.offset) })
		if err := checkHistory(history, logs[key]); err != nil {
			b.Errorf("%s: %v", key, err)
		}
	}
	for _, name := range append([]string{"impatient"}, clientNames...) {
		totals := map[outcome]int{}
		for t, n := range b.counts {
			if t.client == name {
				totals[t.outcome] += n
			}
		}
		b.Log(name, totals)
	}
}
