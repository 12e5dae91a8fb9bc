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
				b.ReportMetric(peakMegabytes(b, rows), "peak-MB")
			}
		})
	}
}

func peakMegabytes(b *testing.B, rows int64) float64 {
	check := func(_ any, err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	broker := gregortest.Start(b, gregortest.OnDisk(b.TempDir()), gregortest.With("group.min.session.timeout.ms", "1000"))
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
	check(nil, err)
	defer client.Close()
	admin := kadm.NewClient(client)
	check(admin.CreateTopic(b.Context(), 4, 1, nil, "in"))
	sent := kgo.AbortingFirstErrPromise(client)
	for range rows {
		text := []byte(rand.Text() + rand.Text() + rand.Text() + rand.Text())
		client.Produce(b.Context(), &kgo.Record{Topic: "in", Key: text[:12], Value: text[12:100]}, sent.Promise())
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
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", command.Process.Pid))
	check(nil, err)
	return float64(atoi(regexp.MustCompile(`VmHWM:\s+(\d+)`).FindStringSubmatch(string(status))[1])) * 1024 / 1e6
}
