package web

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestHTTPPagesWhileStarting(t *testing.T) {
	t.Parallel()
	h := newHTTPHost()
	for path, want := range map[string]int{"/healthz": http.StatusOK, "/readyz": http.StatusServiceUnavailable, "/metrics": http.StatusServiceUnavailable} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if w.Code != want {
			t.Errorf("%s: %d", path, w.Code)
		}
	}
}
