package search

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// action is a change to a document.
type action struct {
	record  int // index in the batch
	index   string
	mapping map[string]any // the field types; nil if the server infers them
	lines   []byte         // this action's lines in the bulk request
}

// refusal is an error response.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return fmt.Sprintf("the server answered %d: %s", r.status, r.text) }

// temporary reports whether the same request may work later.
func temporary(status int) bool { return status == http.StatusTooManyRequests || status >= 500 }

const (
	// maxResponse limits how many bytes of a response the connector reads. The response for a document is about 100
	// bytes, or 1 KB with an error.
	maxResponse = 64 << 20
	// longestPause is the longest Retry-After delay that the connector honors.
	longestPause = 30 * time.Second
)

// send sends a request. If a node does not answer, later requests go to the next node. After a temporary error, send
// waits for the server's Retry-After delay, capped at longestPause, and then returns a *connect.RetryError.
func (s *sink) send(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, s.nodes[0]+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if user := s.config["connection.username"]; user != "" {
		request.SetBasicAuth(user, s.config["connection.password"])
	}
	response, err := s.client.Do(request)
	if err != nil {
		s.nodes = append(s.nodes[1:], s.nodes[0])
		return nil, &connect.RetryError{Err: err}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	if err != nil {
		return nil, &connect.RetryError{Err: err}
	}
	if response.StatusCode < 300 {
		return text, nil
	}
	err = &refusal{response.StatusCode, fmt.Sprintf("%.1000s", text)}
	if temporary(response.StatusCode) {
		if pause, parseErr := time.ParseDuration(response.Header.Get("Retry-After") + "s"); parseErr == nil {
			select {
			case <-ctx.Done():
			case <-time.After(min(pause, longestPause)):
			}
		}
		return nil, &connect.RetryError{Err: err}
	}
	return nil, err
}

// hasStatus reports whether the server rejected a request with the given status.
func hasStatus(err error, status int) bool {
	var r *refusal
	return errors.As(err, &r) && r.status == status
}

// prepare creates an index if it does not exist, so that its fields have the right types.
func (s *sink) prepare(ctx context.Context, a *action) error {
	if s.indexes[a.index] || a.mapping == nil {
		return nil
	}
	_, err := s.send(ctx, "HEAD", "/"+a.index, nil)
	if hasStatus(err, http.StatusNotFound) {
		body, _ := json.Marshal(map[string]any{"mappings": a.mapping})
		if _, err = s.send(ctx, "PUT", "/"+a.index, body); hasStatus(err, http.StatusBadRequest) && strings.Contains(err.Error(), "already_exists") {
			err = nil // another task created it first
		}
	}
	if err != nil {
		return fmt.Errorf("create index %s: %w", a.index, err)
	}
	s.indexes[a.index] = true
	return nil
}

// result is what happened to a document.
type result struct {
	Status int
	Error  struct{ Type, Reason string }
}

// write sends as many of the remaining actions as fit into one request, and removes them from s.actions.
func (s *sink) write(ctx context.Context) error {
	var body []byte
	count := 0
	for _, a := range s.actions {
		if count > 0 && len(body)+len(a.lines) > s.limit {
			break
		}
		if err := s.prepare(ctx, a); err != nil {
			return err
		}
		body = append(body, a.lines...)
		count++
	}
	text, err := s.send(ctx, "POST", "/_bulk?filter_path=items.*.status,items.*.error.type,items.*.error.reason", body)
	if hasStatus(err, http.StatusRequestEntityTooLarge) {
		if count > 1 {
			s.limit = len(body) / 2
			return nil // Put calls write again, which then sends fewer actions
		}
		s.rejected[s.actions[0].record] = err
		s.actions = s.actions[1:]
		return nil
	}
	if err != nil {
		return err
	}
	var answer struct{ Items []map[string]result }
	if err := json.Unmarshal(text, &answer); err != nil || len(answer.Items) != count {
		return fmt.Errorf("unexpected response to a bulk request for %d documents: %.1000s", count, text)
	}
	for i, item := range answer.Items {
		for operation, r := range item {
			switch {
			case r.Status < 300 || operation == "delete" && r.Status == http.StatusNotFound:
			case r.Status == http.StatusConflict && operation != "update": // the same document or a newer one exists
			case temporary(r.Status) || r.Status == http.StatusConflict:
				// Later updates of the same document have to come after this one, so they are resent too.
				s.actions = s.actions[i:]
				return &connect.RetryError{Err: fmt.Errorf("a document was not written: %s: %s", r.Error.Type, r.Error.Reason)}
			case r.Status == http.StatusUnauthorized || r.Status == http.StatusForbidden: // not the document's fault
				return fmt.Errorf("the user cannot write to index %s: %s: %s", s.actions[i].index, r.Error.Type, r.Error.Reason)
			case !s.skip:
				s.rejected[s.actions[i].record] = fmt.Errorf("%s: %s", r.Error.Type, r.Error.Reason)
			}
		}
	}
	s.actions = s.actions[count:]
	return nil
}
