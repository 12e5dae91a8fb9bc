// Package workertest starts workers for tests. Unlike package connecttest, it imports no database drivers.
package workertest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Start starts a worker, and returns the address of its REST API. The worker's default converter for keys and
// values is JsonConverter.
func Start(t testing.TB, broker string, plugins ...*connect.Plugin) (url string, stop func()) {
	t.Helper()
	return StartWith(t, broker, func(o *worker.Options) { o.Plugins = plugins })
}

// StartWith is like Start, but first calls edit to adjust the options.
func StartWith(t testing.TB, broker string, edit func(*worker.Options)) (url string, stop func()) {
	t.Helper()
	var handler http.Handler
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) { handler.ServeHTTP(rw, r) }))
	options, _, _, err := worker.ParseOptions(map[string]string{
		"key.converter": "JsonConverter", "value.converter": "JsonConverter", "heartbeat.interval.ms": "100",
	})
	if err != nil {
		t.Fatal(err)
	}
	options.Logger, options.URL = slog.New(slog.NewTextHandler(t.Output(), nil)), server.URL
	options.Client = func(more ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(append(more, kgo.AlwaysRetryEOF(), kgo.SeedBrokers(broker), kgo.MetadataMinAge(50*time.Millisecond))...)
	}
	options.Access = kit.AccessThrough(broker, nil)
	options.StateDir = t.TempDir()
	edit(&options)
	w, err := worker.New(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	handler = w
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		// A short test can end before the worker has created its topics.
		if err := w.Run(ctx); err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		w.Close()
	}()
	stop = func() { cancel(); <-done; server.Close() }
	t.Cleanup(stop)
	return server.URL, stop
}

// Call sends a request with a JSON body, and decodes the JSON response into result unless result is nil. It returns an
// error unless the request succeeds within 30 seconds.
func Call(method, url string, body, result any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	request, err := http.NewRequest(method, url, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := (&http.Client{Timeout: 30 * time.Second}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		reason, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s %s: %s: %s", method, url, response.Status, reason)
	}
	if result == nil {
		return nil
	}
	return json.NewDecoder(response.Body).Decode(result)
}
