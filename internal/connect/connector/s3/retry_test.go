package s3

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// The S3 library's own retries come within a second. A slow machine can only make fewer requests.
func TestStoreGetsNoRequestBeforeRetryAfter(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		time.AfterFunc(1500*time.Millisecond, cancel)
		w.Header().Set("Retry-After", "30")
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer server.Close()
	s, err := newStore(host.Host{}, connect.Config{"store.url": server.URL, "s3.region": "us-east-1", "s3.bucket.name": "files",
		"aws.access.key.id": "id", "aws.secret.access.key": "secret", "s3.part.retries": "3"})
	if err != nil {
		t.Fatal(err)
	}
	if err := (&object{store: s, name: "file"}).uploadPart(ctx); err == nil || requests.Load() != 1 {
		t.Errorf("the store got %d requests, and the error is %v", requests.Load(), err)
	}
}
