//go:build integration

package cli

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/connect/testkit/rowtest"
)

func TestPyarrowFindsTheRowsOfExports(t *testing.T) {
	t.Parallel()
	sh, py := newShell(t), icebergtest.StartPyIceberg(t)
	b := sh.start()
	url := startRegistry(t, b)
	sh.set(command.RegistryVariable, url)
	producer, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	path := filepath.Join(t.TempDir(), "export.parquet")
	for seed := range uint64(200) {
		topic, name := rowtest.Generate(seed), fmt.Sprint("seed", seed)
		sh.must("", "topic", "create", name, "-p", "1", "-c", "retention.ms=-1")
		var all []*kgo.Record
		for _, v := range topic.Versions {
			header, err := rowtest.Register(t.Context(), url, topic.Format, v)
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range v.Records {
				all = append(all, &kgo.Record{Topic: name, Timestamp: r.Time(), Key: r.Key(), Value: slices.Concat(header, r.Value)})
			}
		}
		if err := producer.ProduceSync(t.Context(), all...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		apptest.WriteFile(t, path, sh.exits(0, "consume -e -o parquet "+name).stdout)
		if difference := rowtest.Difference(py.ReadParquet(t, path), topic.Rows()); difference != "" {
			t.Errorf("%s: %s", name, difference)
		}
	}
}
