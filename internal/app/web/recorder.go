package web

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
)

// recorder is an http.ResponseWriter that records the response.
type recorder struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (r *recorder) Header() http.Header    { return r.header }
func (r *recorder) WriteHeader(status int) { r.status = status }
func (r *recorder) Write(b []byte) (int, error) {
	r.status = cmp.Or(r.status, http.StatusOK)
	return r.body.Write(b)
}

func (r *recorder) response(to *http.Request) *http.Response {
	return &http.Response{StatusCode: r.status, Header: r.header, Body: io.NopCloser(&r.body), Request: to}
}

// getFrom sends a GET request to a handler, and returns the status and the body of the response.
func getFrom(ctx context.Context, path string, handler http.HandlerFunc) (int, []byte) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, path, http.NoBody)
	if err != nil {
		return http.StatusBadRequest, nil
	}
	w := &recorder{header: http.Header{}}
	handler(w, request)
	return w.status, w.body.Bytes()
}
