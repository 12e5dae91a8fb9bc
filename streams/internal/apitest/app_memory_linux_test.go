package streams_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/test/harness"
)

// BenchmarkDiskMemory reports the peak memory of a process that stores rows of 100 bytes on disk, in four tasks.
func BenchmarkDiskMemory(b *testing.B) {
	for _, rows := range []int64{400_000, 4_000_000} {
		b.Run(fmt.Sprint("rows=", rows), func(b *testing.B) {
			for b.Loop() {
				b.ReportMetric(storeRows(b, rows, 4, 4, "status", "VmHWM")*1024/1e6, "peak-MB")
			}
		})
	}
}

// BenchmarkDiskWrites reports what that process writes to disk if one of its tasks gets 30 MB.
func BenchmarkDiskWrites(b *testing.B) {
	for _, partitions := range []int32{2, 64} {
		b.Run(fmt.Sprint("partitions=", partitions), func(b *testing.B) {
			for b.Loop() {
				b.ReportMetric(storeRows(b, 300_000, partitions, 1, "io", "\nwrite_bytes")/1e6, "written-MB")
			}
		})
	}
}

// storeRows returns a field of a file in /proc, once the process has committed all rows.
func storeRows(b *testing.B, rows int64, partitions, busy int32, file, field string) float64 {
	check := func(_ any, err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	broker := gregortest.Start(b, gregortest.OnDisk(b.TempDir()), gregortest.With("group.min.session.timeout.ms", "1000"))
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	check(nil, err)
	defer client.Close()
	admin := kadm.NewClient(client)
	check(admin.CreateTopic(b.Context(), partitions, 1, nil, "in"))
	sent := kgo.AbortingFirstErrPromise(client)
	for i := range int32(rows) {
		text := []byte(rand.Text() + rand.Text() + rand.Text() + rand.Text())
		client.Produce(b.Context(), &kgo.Record{Topic: "in", Partition: i % busy, Key: text[:12], Value: text[12:100]}, sent.Promise())
	}
	check(nil, sent.Err())

	command := exec.Command(os.Args[0])
	command.Env = append(os.Environ(), brokerEnv+"="+broker.Addr(), stateDirEnv+"="+b.TempDir(), keepRowsEnv+"=1")
	app := harness.Launch(b, command)
	defer app.Kill()
	for done := int64(0); done < rows && app.Running(); time.Sleep(time.Second) {
		offsets, _ := admin.FetchOffsets(b.Context(), "app") // fails until the group exists
		done = 0
		offsets.Each(func(o kadm.OffsetResponse) { done += o.At })
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", command.Process.Pid, file))
	check(nil, err)
	return float64(atoi(regexp.MustCompile(field + `:\s+(\d+)`).FindStringSubmatch(string(status))[1]))
}
