package search

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/transient"
)

// cause is the server's description of an error.
type cause struct {
	Type, Reason string
	CausedBy     *cause `json:"caused_by"`
}

func (c *cause) Error() string {
	if c.CausedBy != nil && c.CausedBy.Reason != c.Reason {
		return fmt.Sprintf("%s: %.1000s: %.500s", c.Type, c.Reason, c.CausedBy.Reason)
	}
	return fmt.Sprintf("%s: %.1000s", c.Type, c.Reason)
}

// refusal is an error response.
type refusal struct {
	status int
	text   string
	cause  cause // empty if the response is not from the server itself, but for example from a proxy
}

func (r *refusal) Error() string { return fmt.Sprintf("the server answered %d: %s", r.status, r.text) }

// maxResponse limits how many bytes of a response the connector reads. The response for a document is about 100 bytes,
// or 1 KB with an error.
const maxResponse = 64 << 20

// send sends a request. If a node does not answer, later requests go to the next node. After a temporary error, send
// waits for the server's Retry-After delay, and then returns a *connect.RetryError.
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
		return nil, transient.Network(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	if err != nil {
		return nil, &connect.RetryError{Err: err}
	}
	if response.StatusCode < 300 {
		return text, nil
	}
	var answer struct{ Error cause }
	_ = json.Unmarshal(text, &answer)
	err = &refusal{response.StatusCode, fmt.Sprintf("%.1000s", text), answer.Error}
	if classify(response.StatusCode, answer.Error) == temporary {
		s.nodes = append(s.nodes[1:], s.nodes[0])
		transient.Wait(ctx, response.Header)
		return nil, &connect.RetryError{Err: err}
	}
	return nil, err
}

// hasStatus reports whether the server rejected a request with the given status.
func hasStatus(err error, status int) bool {
	var r *refusal
	return errors.As(err, &r) && r.status == status
}

// isMalformed reports whether the server rejected a whole request because of a document or its mapping.
func isMalformed(err error) bool {
	var r *refusal
	return errors.As(err, &r) && classify(r.status, r.cause) == badDocument
}

// result is what happened to a document.
type result struct {
	Status int
	Error  cause
	// FailureStore is "used" if Elasticsearch has refused the document, and stored it elsewhere. The status is then 201.
	FailureStore string `json:"failure_store"`
}

// bulkPath asks for only the fields of result.
const bulkPath = "/_bulk?filter_path=items.*.status,items.*.failure_store," +
	"items.*.error.type,items.*.error.reason,items.*.error.caused_by.reason"

// write sends as many of the remaining actions as fit into one request, and removes those that are done from s.actions.
func (s *sink) write(ctx context.Context) error {
	body, count, err := s.request(ctx)
	if count == 0 {
		return err
	}
	text, err := s.send(ctx, "POST", bulkPath, body)
	tooLarge := hasStatus(err, http.StatusRequestEntityTooLarge)
	switch {
	case tooLarge && count > 1: // Put calls write again, which then sends fewer actions
		s.limit = len(body) / 2
		return nil
	case isMalformed(err) && count > 1:
		s.most = count / 2
		return nil
	case tooLarge || isMalformed(err):
		s.dropFirst(err, !tooLarge)
		return nil
	case err != nil:
		return err
	}
	var answer struct{ Items []map[string]result }
	if err := json.Unmarshal(text, &answer); err != nil || len(answer.Items) != count {
		return fmt.Errorf("unexpected response to a bulk request for %d documents: %.1000s", count, text)
	}
	if err := s.checkConflicts(ctx, answer.Items); err != nil {
		return err
	}
	return s.settle(answer.Items)
}

// dropFirst refuses the record of the first remaining action.
func (s *sink) dropFirst(reason error, isMalformed bool) {
	s.refuse(s.actions[0].record, reason, isMalformed && skips(s.config["behavior.on.malformed.documents"]))
	s.actions, s.most = s.actions[1:], 0
}

// request returns the body of a request with the first count actions. If count is 0, it has either failed or dropped the
// first action.
func (s *sink) request(ctx context.Context) (body []byte, count int, err error) {
	for _, a := range s.actions {
		// A document can take fields from the stored one only after all earlier actions are done.
		if count > 0 && (len(body)+len(a.lines) > s.limit || count == s.most || a.missing != nil) {
			break
		}
		if err = s.prepare(ctx, a); err == nil && a.missing != nil {
			err = s.complete(ctx, a)
		}
		if err != nil {
			if count == 0 && (isMalformed(err) || errors.As(err, &malformed{})) {
				s.dropFirst(err, isMalformed(err))
				err = nil
			}
			return body, count, err
		}
		body = append(body, a.lines...)
		count++
	}
	return body, count, nil
}

// settle handles the results of the first actions. Those that have to be sent again stay in s.actions.
func (s *sink) settle(items []map[string]result) (err error) {
	var again []*action
	waiting := map[[2]string]bool{} // the documents in again
	for i, item := range items {
		a := s.actions[i]
		for operation, r := range item {
			if waiting[[2]string{a.index, a.id}] { // later changes of a document have to come after the one that failed
				again = append(again, a)
				continue
			}
			if r.Status < 300 && r.FailureStore == "used" {
				reason := fmt.Errorf("the data stream %s has rejected the document; search %[1]s::failures for the reason", a.index)
				s.refuse(a.record, reason, skips(s.config["behavior.on.malformed.documents"]))
				continue
			}
			if r.Status < 300 || operation == "delete" && r.Status == http.StatusNotFound {
				continue
			}
			switch kind := classify(r.Status, r.Error); {
			case kind == conflict && operation == "create": // the id names the record, so the record is there
			case kind == conflict && a.versioned && s.checksConflicts(): // the index has a later record of this partition
			case kind == conflict && a.versioned:
				reason := fmt.Errorf("%w; this is harmless if the record was sent before, but not if its key has moved to another partition or topic", &r.Error)
				s.refuse(a.record, reason, skips(cmp.Or(s.config[conflictOption], "WARN")))
			case kind == conflict || kind == temporary:
				again, waiting[[2]string{a.index, a.id}] = append(again, a), true
				err = &connect.RetryError{Err: fmt.Errorf("a document was not written to index %s: %w", a.index, &r.Error)}
			case kind == permanent:
				return fmt.Errorf("cannot write to index %s: %w", a.index, &r.Error)
			default:
				s.refuse(a.record, &r.Error, kind != badRecord && skips(s.config["behavior.on.malformed.documents"]))
			}
		}
	}
	if s.actions = s.actions[len(items):]; len(again) > 0 {
		s.actions = append(again, s.actions...)
	}
	return err
}
