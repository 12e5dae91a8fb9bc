package s3

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// oneFile is a store with room for one file.
type oneFile struct {
	unlabeled, writeOnly bool

	mu      sync.Mutex
	content []byte
	label   string
}

func (f *oneFile) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case r.URL.Path == "/shop/":
		_, _ = io.WriteString(w, "<ListBucketResult/>")
	case r.Header.Get("If-None-Match") == "*" && f.content != nil:
		w.WriteHeader(http.StatusPreconditionFailed)
	case r.Method == http.MethodPut:
		f.content, _ = io.ReadAll(httputil.NewChunkedReader(r.Body)) // each chunk is signed
		if !f.unlabeled {
			f.label = r.Header.Get(labelHeader)
		}
	case f.writeOnly:
		w.WriteHeader(http.StatusForbidden)
	case f.content == nil:
		w.WriteHeader(http.StatusNotFound)
	default:
		w.Header().Set(labelHeader, f.label)
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(f.content))
	}
}

func (f *oneFile) text() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return string(f.content)
}

func (f *oneFile) start(t *testing.T, format string) connect.Config {
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	return connect.Config{"store.url": server.URL, "s3.bucket.name": "shop", "format.class": format,
		"aws.access.key.id": "a", "aws.secret.access.key": "b"}
}

// writeOneFile makes a new sink write values from offset 0 of the topic with the given id.
func writeOneFile(t *testing.T, config connect.Config, id byte, values ...string) error {
	plugin := sinkPlugin("", memory.NewPool(1<<26))
	for _, o := range plugin.Options {
		if config[o.Name] == "" {
			config[o.Name] = o.Default
		}
	}
	opened, err := plugin.Sink(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	s := opened.(*sink)
	s.UseTopicIDs(func(string) [16]byte { return [16]byte{id} }, func(_ context.Context, _ string, before, now [16]byte) (bool, error) {
		if now[0] == unknownID {
			return false, &connect.RetryError{Err: context.DeadlineExceeded}
		}
		return before[0] == 1 && now[0] == restoredID, nil
	})
	schema := structOf(connect.Field{Name: "v", Schema: of(connect.TypeString)})
	for i, value := range values {
		r := &connect.Record{Topic: "t", Partition: new(int32), Offset: new(int64(i)),
			ValueSchema: schema, Value: connect.NewStruct(schema).Set("v", value)}
		if err := s.Put(t.Context(), []*connect.Record{r}); err != nil {
			t.Fatal(err)
		}
	}
	s.Release("t")
	_, err = s.Kept(t.Context())
	return err
}

// restoredID is the id that the topic 1 gets when it comes back from the trash.
const restoredID = 3

// unknownID is the id of a topic about which the trash does not answer.
const unknownID = 4

func TestSinkRetriesWhileTheTrashDoesNotAnswer(t *testing.T) {
	f := new(oneFile)
	config := f.start(t, "JsonFormat")
	err := errors.Join(writeOneFile(t, config, 1, "a"), writeOneFile(t, config, unknownID, "a", "later"))
	if !errors.As(err, new(*connect.RetryError)) || strings.Contains(f.text(), "later") {
		t.Errorf("the file has %q: %v", f.text(), err)
	}
}

func TestSinkReplacesItsFileAfterARestore(t *testing.T) {
	f := new(oneFile)
	config := f.start(t, "JsonFormat")
	err := errors.Join(writeOneFile(t, config, 1, "a"), writeOneFile(t, config, restoredID, "a", "later"))
	if err != nil || !strings.Contains(f.text(), "later") {
		t.Errorf("the file has %q: %v", f.text(), err)
	}
}

func TestSinkReplacesOnlyItsOwnFile(t *testing.T) {
	for _, format := range []string{"JsonFormat", "AvroFormat", "ParquetFormat"} {
		for _, f := range []*oneFile{{}, {unlabeled: true}, {writeOnly: true}} {
			config := f.start(t, format)
			if err := writeOneFile(t, config, 1, "a", "b"); err != nil {
				t.Fatal(err)
			}
			before := f.text()
			err := writeOneFile(t, config, 2, "x", "y")
			if err == nil || !strings.Contains(err.Error(), "holds other records") || f.text() != before {
				t.Errorf("%s, unlabeled %t, write-only %t: other records: %v", format, f.unlabeled, f.writeOnly, err)
			}
			if f.writeOnly {
				config["data.loss.policy"] = "continue"
			}
			if err := writeOneFile(t, config, 1, "a", "b", "c"); err != nil || f.text() == before {
				t.Errorf("%s, unlabeled %t, write-only %t: replay: %v", format, f.unlabeled, f.writeOnly, err)
			}
		}
	}
}

// TestTaskKeepsRecordsOfRecreatedTopic deletes a topic whose file is open. Its successor begins with the same record.
func TestTaskKeepsRecordsOfRecreatedTopic(t *testing.T) {
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	broker := gregortest.Start(t).Addr()
	now := time.Now()
	create := func(values ...string) *kadm.Client {
		client, err := kgo.NewClient(kgo.SeedBrokers(broker))
		must(nil, err)
		t.Cleanup(client.Close)
		cluster := kadm.NewClient(client)
		must(cluster.CreateTopic(t.Context(), 1, 1, nil, "t"))
		for _, value := range values {
			must(client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(value), Timestamp: now}).First())
		}
		return cluster
	}
	cluster := create("a")
	f := &oneFile{}
	config := f.start(t, "JsonFormat")
	config["connector.class"], config["topics"] = "S3Sink", "t"
	config["flush.size"], config["value.converter"] = "2", "StringConverter"
	url, _ := workertest.Start(t, broker, Plugins("4.4.0", memory.NewPool(1<<26))...)
	connecttest.Create(t, url, "files", config)
	connecttest.Eventually(t, func() bool {
		var used map[string]struct{ Topics []string }
		err := workertest.Call("GET", url+"/connectors/files/topics", nil, &used)
		return err == nil && len(used["files"].Topics) == 1
	}, "the task has not read the record")
	must(cluster.DeleteTopic(t.Context(), "t"))
	create("a", "b")
	connecttest.Eventually(t, func() bool {
		var status struct{ Tasks []struct{ Trace string } }
		err := workertest.Call("GET", url+"/connectors/files/status", nil, &status)
		return err == nil && len(status.Tasks) == 1 && strings.Contains(status.Tasks[0].Trace, "holds other records")
	}, "the task has not failed")
	if got := f.text(); got != "\"a\"\n" {
		t.Errorf("the file holds %q", got)
	}
}
