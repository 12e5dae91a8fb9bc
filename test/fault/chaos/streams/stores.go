package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/bits"
	"net/http"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/test/harness"
)

// storesPort is where an instance serves its counts, in its own namespace.
const storesPort = ":8080"

// storesHandler serves the number of inputs in each local row.
func storesHandler(app *streams.App) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		rows := map[string]int64{}
		// An instance may have none of a store's tasks. The check notices rows that nobody has.
		_ = countStore.QueryLocal(app, func(key string, count int64) bool {
			rows["count "+key] = count
			return true
		})
		_ = setStore.QueryLocal(app, func(key string, set []byte) bool {
			for _, b := range set {
				rows["set "+key] += int64(bits.OnesCount8(b))
			}
			return true
		})
		_ = json.NewEncoder(w).Encode(rows)
	}
}

func (d *testRun) readStores() (map[string]int64, error) {
	client := http.Client{Transport: &http.Transport{DialContext: d.brokerHost.Dial, DisableKeepAlives: true}, Timeout: harness.Patience}
	rows := map[string]int64{}
	for i, process := range d.instances {
		if process == nil {
			continue
		}
		resp, err := client.Get("http://" + d.hosts[i].Address().String() + storesPort)
		if err != nil {
			return nil, err
		}
		if err := errors.Join(json.NewDecoder(resp.Body).Decode(&rows), resp.Body.Close()); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// checkStores waits until the running instances have counted all inputs.
func (d *testRun) checkStores(when string) error {
	want := map[string]int64{}
	for n := range d.checker.sent {
		want["count "+countKey(n)]++
		want[fmt.Sprint("set ", n%groups)]++
	}
	return harness.AwaitEvery(context.Background(), time.Second, time.Minute, func() error {
		got, err := d.readStores()
		if err != nil {
			return err
		}
		low, high, example := 0, 0, ""
		for row, count := range want {
			if got[row] < count {
				low++
				example = fmt.Sprintf("; %s has %d of %d", row, got[row], count)
			} else if got[row] > count {
				high++
			}
		}
		summary := fmt.Sprintf("stores %s: %d rows, %d too low, %d too high%s", when, len(want), low, high, example)
		if low > 0 || !*atLeastOnce && high > 0 {
			return errors.New(summary)
		}
		fmt.Println(summary)
		return nil
	})
}

// checkRestore starts one instance with an empty directory. The others must have stopped.
func (d *testRun) checkRestore() error {
	if err := harness.AwaitEvery(context.Background(), time.Second, time.Minute, d.requireCompaction); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(d.stateDir(0)), d.start(0)); err != nil {
		return err
	}
	return errors.Join(d.checkStores("after a restore from the compacted changelogs"), d.stop(0))
}

func (d *testRun) requireCompaction() error {
	client, err := d.newClient(kgo.ConsumeTopics("kills-counts-changelog"))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), harness.Patience)
	defer cancel()
	if first := client.PollRecords(ctx, 1).Records(); len(first) == 0 || first[0].Offset == 0 {
		return errors.New("the changelog of the counts has not been compacted")
	}
	return nil
}
