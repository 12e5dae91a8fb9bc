package buckets

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestRequestWithoutAnAnswerIsRepeated(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) < 3 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	defer server.Close()
	store, err := Open("s3://bucket/prefix?region=us-east-1&endpoint=" + server.URL)
	if err == nil {
		err = store.Delete("object")
	}
	if err != nil {
		t.Error(err)
	}
}
