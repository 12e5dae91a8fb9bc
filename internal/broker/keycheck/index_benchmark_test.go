//go:build unix

package keycheck_test

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/eventstore"
	"github.com/gregorhq/gregor/gregortest"
)

// BenchmarkReadKey reads all events of a key from a broker on a disk. The CPU time is that of the broker and the client.
func BenchmarkReadKey(b *testing.B) {
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	cpu := func() time.Duration {
		var usage syscall.Rusage
		check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	for _, count := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			client, err := kgo.NewClient(kgo.SeedBrokers(gregortest.Start(b, gregortest.OnDisk(b.TempDir())).Addr()))
			check(err)
			defer client.Close()
			store, version := eventstore.New(client, "t"), eventstore.None
			check(store.Create(b.Context(), 1, nil))
			for range count / 100 {
				version, err = store.Append(b.Context(), "a", version, slices.Repeat([]eventstore.Event{{Value: make([]byte, 100)}}, 100)...)
				check(err)
			}
			began := cpu()
			for b.Loop() {
				for _, err := range store.Events(b.Context(), "a", eventstore.None) {
					check(err)
				}
			}
			b.ReportMetric((cpu()-began).Seconds()*1000/float64(b.N), "cpu-ms/op")
		})
	}
}
