package s3

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// TestTaskOutlastsOddRecordsAndTimeouts writes maps with optional keys and a decimal that grows wider, to a store that
// times out four times in a row.
func TestTaskOutlastsOddRecordsAndTimeouts(t *testing.T) {
	var mu sync.Mutex
	var files []string
	timeouts := 4
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case r.Method == http.MethodHead:
			w.WriteHeader(http.StatusNotFound)
		case r.Method != http.MethodPut:
			_, _ = io.WriteString(w, "<ListBucketResult/>")
		case timeouts > 0:
			timeouts--
			http.Error(w, "<Error><Code>RequestTimeout</Code></Error>", http.StatusBadRequest)
		case !slices.Contains(files, path.Base(r.URL.Path)):
			files = append(files, path.Base(r.URL.Path))
		}
	}))
	t.Cleanup(store.Close)
	broker := gregortest.Start(t).Addr()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	const optionalKeys = `"type":"map","keys":{"type":"string","optional":true},"values":{"type":"int32"}`
	decimal := func(precision string) string {
		return `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2","connect.decimal.precision":"` + precision + `"}`
	}
	for _, r := range [][2]string{{optionalKeys, `{"a":1}`}, {optionalKeys, `[[null,1]]`}, {decimal("5"), "1.5"}, {decimal("12"), "123456.5"}, {decimal("12"), "1"}} {
		value := `{"schema":{"type":"struct","fields":[{"field":"f",` + r[0] + `}]},"payload":{"f":` + r[1] + `}}`
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	url, _ := workertest.Start(t, broker, Plugins("4.4.0", memory.NewPool(1<<26))...)
	connecttest.Create(t, url, "files", map[string]string{"connector.class": "S3Sink", "topics": "t", "store.url": store.URL, "s3.bucket.name": "shop", "s3.region": "us-east-1",
		"aws.access.key.id": "a", "aws.secret.access.key": "b", "format.class": "ParquetFormat", "flush.size": "2", "errors.tolerance": "all"})
	want := []string{"t+0+0000000000.snappy.parquet", "t+0+0000000002.snappy.parquet", "t+0+0000000003.snappy.parquet"}
	connecttest.Eventually(t, func() bool {
		mu.Lock()
		defer mu.Unlock()
		return slices.Equal(slices.Sorted(slices.Values(files)), want)
	}, "the store lacks a file")
}
