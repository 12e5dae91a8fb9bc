package s3

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// failingStore keeps each file, but fails the task until it is told otherwise. That is like a crash before the commit.
type failingStore struct {
	mu      sync.Mutex
	files   map[string]string
	isSound bool
}

func (s *failingStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r.Method {
	case http.MethodHead:
		w.WriteHeader(http.StatusNotFound)
	case http.MethodPut:
		content, _ := io.ReadAll(httputil.NewChunkedReader(r.Body))
		if s.files[r.URL.Path] = string(content); !s.isSound {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		}
	default:
		_, _ = io.WriteString(w, "<ListBucketResult/>")
	}
}

func TestWallclockFoldersHaveEachRecordOnceAfterACrash(t *testing.T) {
	store := &failingStore{files: map[string]string{}}
	server := httptest.NewServer(store)
	t.Cleanup(server.Close)
	broker := gregortest.Start(t).Addr()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	produce := func(values ...string) {
		for _, value := range values {
			if err := client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	produce("a", "b", "c")
	url, _ := workertest.StartWith(t, broker, func(o *worker.Options) {
		o.Plugins, o.CommitInterval = Plugins("4.4.0", memory.NewPool(1<<26)), 50*time.Millisecond
	})
	shows := func(path, text string) {
		connecttest.Eventually(t, func() bool {
			var answer any
			return workertest.Call("GET", url+"/connectors/files/"+path, nil, &answer) == nil && strings.Contains(fmt.Sprint(answer), text)
		}, "the connector does not show "+text)
	}
	connecttest.Create(t, url, "files", map[string]string{
		"connector.class": "S3Sink", "topics": "t", "store.url": server.URL, "s3.bucket.name": "shop", "s3.region": "us-east-1",
		"aws.access.key.id": "a", "aws.secret.access.key": "b", "format.class": "ByteArrayFormat", "value.converter": "ByteArrayConverter",
		"flush.size": "3", "partitioner.class": "TimeBasedPartitioner", "path.format": "HH-mm-ss", "partition.duration.ms": "1000",
	})
	shows("status", "FAILED")
	store.mu.Lock()
	store.isSound = true
	store.mu.Unlock()
	time.Sleep(time.Second) // until the next folder
	produce("d", "e", "f")
	if err := connecttest.Call("POST", url+"/connectors/files/tasks/0/restart", nil); err != nil {
		t.Fatal(err)
	}
	shows("offsets", "kafka_offset:6")
	store.mu.Lock()
	defer store.mu.Unlock()
	var records []string
	for content := range maps.Values(store.files) {
		records = append(records, strings.Fields(content)...)
	}
	if slices.Sort(records); fmt.Sprint(records) != "[a b c d e f]" || len(store.files) < 2 {
		t.Errorf("got the files %q", store.files)
	}
}

func TestClockRepeatsItsTimesFromANote(t *testing.T) {
	l := &layout{zone: time.UTC, duration: time.Second}
	first, want := &clock{}, map[int64]time.Time{}
	for offset := int64(1 << 40); len(want) < 1000; offset += 1000 {
		want[offset] = l.folderStart(first.timeOf(offset, time.UnixMilli(1_800_000_000_000+600*int64(len(want))), l))
	}
	const from = 1<<40 + 5000
	note := first.note(from)
	second, later := parseClock(note), time.UnixMilli(1_900_000_000_000)
	for _, offset := range slices.Sorted(maps.Keys(want))[5:] {
		if got := l.folderStart(second.timeOf(offset, later, l)); !got.Equal(want[offset]) {
			t.Fatalf("offset %d: got %v, want %v", offset, got, want[offset])
		}
	}
	if got := second.timeOf(first.end, later, l); !got.Equal(later) || len(note) > 3500 {
		t.Errorf("a new record gets %v, after a note of %d bytes", got, len(note))
	}
}
